{{/* The listener for clients outside the Kubernetes cluster; empty if there is none. Takes a list of the root context and a pod's name. */}}
{{- define "chronik.external-listener" -}}
{{- $root := first . -}}
{{- $external := $root.Values.external | default dict -}}
{{- if $external.domain }}
{{- $security := $root.Values.security | default dict }}
{{- $protocol := $external.protocol | default $security.protocol | default "PLAINTEXT" }}
{{- if and (eq $protocol "PLAINTEXT") (not $external.protocol) }}
{{- fail "external.domain would let every client that reaches the load balancers read, write and delete everything. Set external.protocol=SASL_SSL, or accept that with external.protocol=PLAINTEXT." }}
{{- end }}
{{- if and (hasSuffix "SSL" $protocol) (not $security.tlsSecret) }}
{{- fail (printf "external.protocol=%s needs security.tlsSecret, a Secret with tls.crt, tls.key and ca.crt" $protocol) }}
{{- end }}
{{- if and (hasPrefix "SASL" $protocol) (not $security.adminSecret) }}
{{- fail (printf "external.protocol=%s needs security.adminSecret, a Secret with admin.password" $protocol) }}
{{- end }}

[[listeners]]
name = "external"
address = "0.0.0.0:{{ include "chronik.external-port" $root }}"
advertise = "{{ last . }}.{{ $external.domain }}:{{ include "chronik.external-port" $root }}"
protocol = "{{ $protocol }}"
{{- end }}
{{- end }}

{{- define "chronik.external-port" -}}
{{ .Values.external.port | default 9094 }}
{{- end }}
