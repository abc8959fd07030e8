{{/* The file chronik.toml. Takes a list of the root context and the number of peers. */}}
{{- define "chronik.configuration" -}}
{{- $root := first . -}}
data_dir = "/var/lib/chronik"
{{- include "chronik.security" $root }}
{{- if ($root.Values.persistence.wal).enabled }}

[storage]
wal_dir = "/var/lib/chronik-wal"
{{- end }}
{{- with $root.Values.memory }}

[limits]
memory = {{ quote . }}
{{- end }}
{{- if eq (include "chronik.mode" $root) "cluster" }}

# The IP addresses of pods change. DNS returns the current ones.
[cluster.discovery]
mode = "dns"
dns_service = "{{ include "chronik.domain" $root }}"
{{- range $ordinal := until (int (last .)) }}
{{- $host := printf "%s-%d.%s" $root.Release.Name $ordinal (include "chronik.domain" $root) }}

[[peers]]
id = {{ add1 $ordinal }}
kafka = "{{ $host }}:9092"
wal = "{{ $host }}:9291"
raft = "{{ $host }}:5001"
{{- end }}
{{- else }}

[node.advertise]
kafka = "{{ $root.Release.Name }}-0.{{ include "chronik.domain" $root }}:9092"
{{- end }}
{{- end }}
