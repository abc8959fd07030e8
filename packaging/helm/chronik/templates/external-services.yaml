{{- $external := .Values.external | default dict }}
{{- if $external.domain }}
{{- $names := list .Release.Name }}
{{- range $ordinal := until (int .Values.replicas) }}
{{- $names = append $names (printf "%s-%d" $.Release.Name $ordinal) }}
{{- end }}
{{- range $name := $names }}
---
# The Service with the name of the release leads to any ready node; each of the others leads to one pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external
  labels:
    {{- include "chronik.labels" $ | nindent 4 }}
  annotations:
    {{- merge (dict) ($external.annotations | default dict) (dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $name $external.domain)) | toYaml | nindent 4 }}
spec:
  type: LoadBalancer
  # Keeps the addresses of clients, which ACLs, quotas and the audit trail use.
  externalTrafficPolicy: Local
  {{- if ne $name $.Release.Name }}
  # A node that catches up is not ready, and still leads partitions.
  publishNotReadyAddresses: true
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "chronik.selector" $ | nindent 4 }}
    {{- if ne $name $.Release.Name }}
    statefulset.kubernetes.io/pod-name: {{ $name }}
    {{- end }}
  ports:
    - {name: external, port: {{ include "chronik.external-port" $ }}, targetPort: external}
{{- end }}
{{- end }}
