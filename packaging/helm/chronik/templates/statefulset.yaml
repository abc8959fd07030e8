{{- include "chronik.check-replicas" . }}
{{- $secrets := include "chronik.secrets" (.Values.security | default dict) }}
{{- $listener := include "chronik.external-listener" (list . "") }}
{{- $file := ternary "/etc/chronik/chronik.toml" "/etc/chronik/$POD.toml" (not $listener) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    # An upgrade adds or removes nodes if `replicas` differs from this number.
    chronik/nodes: {{ .Values.replicas | quote }}
    chronik/mode: {{ include "chronik.mode" . }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "chronik.headless" . }}
  # The nodes form the cluster together, so no node becomes ready before the others have started.
  podManagementPolicy: Parallel
  # A node is ready when its replicas are in sync. During an upgrade, it has to stay so for this long before the next node stops.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "chronik.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "chronik.selector" . | nindent 8 }}
      annotations:
        # A change of the configuration restarts the nodes one by one. Peers after the third do not count: the cluster stores its
        # members itself, and the default number of copies follows the list only up to three.
        chronik/configuration: {{ print (include "chronik.configuration" (list . (min .Values.replicas 3))) $listener | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "chronik.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "chronik.selector" . | nindent 20 }}
        {{- end }}
      {{- if .Values.racksFromZones }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              {{- include "chronik.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: chronik
          {{- include "chronik.container" . | nindent 10 }}
          {{- if eq (include "chronik.mode" .) "single" }}
          # The node restarts when its file lists peers. The StatefulSet would replace this pod only after the new pods are ready, and
          # they wait for this node. Kubernetes turns $$$$ into $$, the ID of the process that becomes the server.
          command:
            - /bin/sh
            - -ec
            - |
              has_peers() { grep -qF '[[peers]]' /etc/chronik/chronik.toml; }
              if ! has_peers; then
                (until has_peers; do sleep 2; done; kill $$$$) &
              fi
              exec chronik-server start --config {{ $file }}
          {{- else }}
          # Pod numbers start at 0, node IDs at 1.
          command:
            - /bin/sh
            - -ec
            - |
              export CHRONIK_NODE_ID=$((${POD##*-} + 1))
              {{- if .Values.racksFromZones }}
              export CHRONIK_RACK="${ZONE:?the pod has no label topology.kubernetes.io/zone. Kubernetes copies it from the machine from version 1.35 on. Label the machines, or set racksFromZones=false}"
              {{- end }}
              exec chronik-server start --config {{ $file }}
          {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if .Values.racksFromZones }}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- range $name, $value := .Values.env }}
            - name: {{ $name }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 6092}
            - {name: wal, containerPort: 9291}
            - {name: raft, containerPort: 5001}
            {{- if $listener }}
            - {name: external, containerPort: {{ include "chronik.external-port" . }}}
            {{- end }}
          # The HTTP port is open from the start, also while the node replays its log or waits for other nodes.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/chronik}
            {{- if (.Values.persistence.wal).enabled }}
            - {name: wal, mountPath: /var/lib/chronik-wal}
            {{- end }}
            - {name: configuration, mountPath: /etc/chronik, readOnly: true}
            {{- if $secrets }}
            - {name: secrets, mountPath: /etc/chronik-secrets, readOnly: true}
            {{- end }}
      volumes:
        {{- with $secrets }}
        {{- . | nindent 8 }}
        {{- end }}
        - name: configuration
          configMap: {name: {{ .Release.Name }}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
    {{- if (.Values.persistence.wal).enabled }}
    - metadata:
        name: wal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.wal.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.wal.size }}
    {{- end }}
