apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
data:
  chronik.toml: |
    {{- include "chronik.configuration" (list . .Values.replicas) | nindent 4 }}
  {{- if (.Values.external | default dict).domain }}
  # Each node advertises an address of its own.
  {{- range $ordinal := until (int .Values.replicas) }}
  {{- $pod := printf "%s-%d" $.Release.Name $ordinal }}
  {{ $pod }}.toml: |
    {{- include "chronik.configuration" (list $ $.Values.replicas) | nindent 4 }}
    {{- include "chronik.external-listener" (list $ $pod) | indent 4 }}
  {{- end }}
  {{- end }}
