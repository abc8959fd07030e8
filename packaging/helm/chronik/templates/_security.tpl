{{/* The security tables of chronik.toml. `helm upgrade --reuse-values` from an earlier chart has no defaults for these values. */}}
{{- define "chronik.security" -}}
{{- $values := .Values.security | default dict }}
{{- $protocol := $values.protocol | default "PLAINTEXT" }}
{{- if and (hasSuffix "SSL" $protocol) (not $values.tlsSecret) }}
{{- fail (printf "security.protocol=%s needs security.tlsSecret, a Secret with tls.crt, tls.key and ca.crt" $protocol) }}
{{- end }}
{{- if and (hasPrefix "SASL" $protocol) (not $values.adminSecret) }}
{{- fail (printf "security.protocol=%s needs security.adminSecret, a Secret with admin.password" $protocol) }}
{{- end }}
{{- if and $values.clusterSecret (not $values.tlsSecret) }}
{{- fail "security.clusterSecret needs security.tlsSecret, a Secret with tls.crt, tls.key and ca.crt" }}
{{- end }}
{{- if or $values.clusterSecret (ne $protocol "PLAINTEXT") }}

[security]
protocol = "{{ $protocol }}"
{{- if $values.clusterSecret }}
cluster_secret_file = "/etc/chronik-secrets/cluster.secret"
between_nodes = "{{ $values.betweenNodes | default "require" }}"
{{- end }}
{{- end }}
{{- if $values.tlsSecret }}

[tls]
cert_file = "/etc/chronik-secrets/tls.crt"
key_file = "/etc/chronik-secrets/tls.key"
ca_file = "/etc/chronik-secrets/ca.crt"
{{- if $values.revocationList }}
crl_file = "/etc/chronik-secrets/ca.crl"
{{- end }}
client_certificates = "{{ $values.clientCertificates | default "none" }}"
{{- end }}
{{- if $values.adminSecret }}

[sasl]
admin_user = {{ $values.adminUser | default "admin" | toJson }}
admin_password_file = "/etc/chronik-secrets/admin.password"
{{- end }}
{{- if $values.acls }}

[acl]
enabled = true
{{- end }}
{{- end }}

{{/* The volume with the files of the Secrets; empty if there are none. Takes the values, or those of them that a pod needs. */}}
{{- define "chronik.secrets" -}}
{{- if or .tlsSecret .clusterSecret .adminSecret -}}
- name: secrets
  projected:
    # 0440: the server reads the files through its fsGroup.
    defaultMode: 288
    sources:
      {{- $tls := concat (list "tls.crt" "tls.key" "ca.crt") (ternary (list) (list "ca.crl") (not .revocationList)) }}
      {{- range $value, $files := dict "tlsSecret" $tls "clusterSecret" (list "cluster.secret") "adminSecret" (list "admin.password") }}
      {{- with get $ $value }}
      - secret:
          name: {{ . | quote }}
          items:
            {{- range $files }}
            - {key: {{ . }}, path: {{ . }}}
            {{- end }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}
