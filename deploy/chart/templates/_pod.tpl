{{- /*
The pod of a node. Call it with (dict "root" $ "role" "voter" or "learner" "pods" the settings of that set).

A pod with an empty disk can only join: see place.sh. Only deploy/kubernetes.sh founds a cluster.
*/}}
{{- define "yin.pod" }}
{{- $root := .root }}
{{- $values := .root.Values }}
{{- $name := include "yin.name" $root }}
{{- $repository := required "image.repository: build deploy/Dockerfile, push the image, and name it here" $values.image.repository }}
{{- $image := printf "%s:%s" $repository ($values.image.tag | default $root.Chart.AppVersion) }}
{{- with $values.image.digest }}
{{- $image = printf "%s@%s" $repository . }}
{{- end }}
{{- $drain := int $values.drainSeconds }}
{{- $nodes := printf "%s-nodes.%s.svc" $name $root.Release.Namespace }}
{{- $join := list }}
{{- /* The Service also names pods that are starting, each of which costs a timeout. So the usual voters come first. */}}
{{- range $number := until 3 }}
{{- $join = append $join (printf "%s-%d.%s:7001" $name $number $nodes) }}
{{- end }}
{{- $join = append $join (print $nodes ":7001") }}
{{- /* YIN_DATA is not the volume itself, whose owner is root. */}}
{{- $env := dict
  "TMPDIR" "/var/lib/yin/tmp"
  "YIN_DATA" "/var/lib/yin/node"
  "YIN_HTTP_LISTEN" ":8080"
  "YIN_CLUSTER_LISTEN" ":7001"
  "YIN_JOIN" (join "," $join)
  "YIN_TOKEN_FILE" "/run/yin/join/token"
  "YIN_MAY_VOTE" (eq .role "voter")
  "YIN_S3_BUCKET" $values.s3.bucket
  "YIN_S3_REGION" $values.s3.region
  "YIN_S3_PATH_STYLE" $values.s3.pathStyle }}
{{- with $values.s3.endpoint }}
{{- $_ := set $env "YIN_S3_ENDPOINT" . }}
{{- end }}
{{- if $values.s3.existingSecret }}
{{- $_ := merge $env (dict "YIN_S3_ACCESS_KEY_FILE" "/run/yin/s3/access-key" "YIN_S3_SECRET_KEY_FILE" "/run/yin/s3/secret-key") }}
{{- end }}
{{- if $values.https.existingSecret }}
{{- $_ := merge $env (dict "YIN_HTTPS_CERTIFICATE_FILE" "/run/yin/https/tls.crt" "YIN_HTTPS_KEY_FILE" "/run/yin/https/tls.key") }}
{{- end }}
{{- if $values.admin.existingSecret }}
{{- $_ := merge $env (dict "YIN_ADMIN_LISTEN" ":9180" "YIN_ADMIN_TOKEN_FILE" "/run/yin/admin/token") }}
{{- end }}
{{- range $key, $value := $values.env }}
{{- $_ := set $env $key $value }}
{{- end }}
{{- if not (or $values.s3.existingSecret $values.s3.serviceAccount) }}
{{- fail "s3.existingSecret: name a Secret with the keys access-key and secret-key. On AWS, s3.serviceAccount will do" }}
{{- end }}
{{- $secrets := dict }}
{{- range $volume := list "s3" "https" "admin" "secrets" }}
{{- with (get $values $volume | default dict).existingSecret }}
{{- $_ := set $secrets $volume . }}
{{- end }}
{{- end }}
metadata:
  # No version: a new chart with the same image must not restart the pods.
  labels: {{ include "yin.pods" . }}
  annotations:
    # Not in a ConfigMap, whose changes would also reach the pods that a stopped rollout has not replaced.
    yin.toml: {{ $values.config | toJson }}
spec:
  # Otherwise Kubernetes adds variables with the names of services, such as YIN_PORT.
  enableServiceLinks: false
  automountServiceAccountToken: false
  {{- with $values.s3.serviceAccount }}
  serviceAccountName: {{ . }}
  {{- end }}
  # The drain, 5 s for the hand-over, 30 s for running uploads, and some to spare.
  terminationGracePeriodSeconds: {{ add $drain 60 }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  {{- with .pods.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .pods.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if eq .role "voter" }}
  # The loss of one machine must not cost two votes.
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: { matchLabels: {{ include "yin.pods" . }} }
  {{- end }}
  # Only if possible: a full machine or zone must not stop a pod.
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      nodeTaintsPolicy: Honor
      labelSelector: { matchLabels: &pods {{ include "yin.pods" . }} }
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      nodeTaintsPolicy: Honor
      labelSelector: { matchLabels: *pods }
  initContainers:
    - name: place
      image: {{ $image | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      command:
        - tini
        - --
        - bash
        - -euc
        - {{ print ($root.Files.Get "responds.sh") ($root.Files.Get "place.sh") | quote }}
        - place.sh
        {{- if not (hasKey $values.env "YIN_JOIN") }}
        - {{ $nodes }}
        {{- end }}
      env: &env
        - name: POD_NAME
          valueFrom: { fieldRef: { fieldPath: metadata.name } }
        - name: POD_IP
          valueFrom: { fieldRef: { fieldPath: status.podIP } }
        {{- if not (hasKey $values.env "YIN_ZONE") }}
        # Kubernetes copies this label from the machine since 1.35. Before, `env` can set one YIN_ZONE for all pods.
        - name: YIN_ZONE
          valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
        {{- end }}
        {{- range $key, $value := $env }}
        - name: {{ $key }}
          value: {{ $value | quote }}
        {{- end }}
      securityContext: &restricted
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      # A restore or a recovery needs as much as the node.
      resources: &resources
        {{- toYaml .pods.resources | nindent 8 }}
      volumeMounts:
        {{- include "yin.mounts" $secrets | indent 8 }}
        - { name: hold, mountPath: /run/yin/hold }
    {{- if $values.loadBbr }}
    - name: bbr
      image: {{ $image | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      # This sets the default of the pod's network only, and makes the kernel load the module.
      command: [bash, -c, "echo bbr >/proc/sys/net/ipv4/tcp_congestion_control || echo continuing without BBR"]
      securityContext: { privileged: true, runAsNonRoot: false, runAsUser: 0, readOnlyRootFilesystem: true }
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 128Mi }
    {{- end }}
  containers:
    - name: yin
      image: {{ $image | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      command: [tini, --, bash, -euc, {{ $root.Files.Get "start.sh" | quote }}]
      env: *env
      securityContext: *restricted
      volumeMounts:
        {{- include "yin.mounts" $secrets | indent 8 }}
        # Not an emptyDir, for which `kubectl drain` would want a flag.
        - { name: data, mountPath: /tmp, subPath: tmp }
      resources: *resources
      ports:
        - { name: http, containerPort: 8080 }
        - { name: cluster, containerPort: 7001, protocol: UDP }
        {{- if $values.admin.existingSecret }}
        - { name: admin, containerPort: 9180 }
        {{- end }}
      lifecycle:
        preStop:
          exec:
            # A voter stays a member. A learner leaves, since its data ends with the pod. If the drain hangs, SIGTERM
            # comes in time. The pod stops in any case, so the drain is forced; the disruption budget protects the
            # majority. Older images would reject --force, and ignore the variable.
            command:
              - env
              - YIN_DRAIN_FORCE=true
              - timeout
              - {{ add $drain 45 | quote }}
              - yin
              - drain
              - --wait-s={{ $drain }}
              {{- if eq .role "learner" }}
              - --retire
              {{- end }}
      # A new pod is ready once it caught up with a leader, so a rollout waits for it. It may take a day to copy
      # the data, and is not restarted meanwhile.
      startupProbe:
        httpGet: { path: /readyz, port: http }
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 43200
      readinessProbe:
        {{- if eq $values.readyFor "reads" }}
        exec:
          command:
            - bash
            - -c
            - {{ print ($root.Files.Get "responds.sh") ($root.Files.Get "ready.sh") | quote }}
            - ready.sh
            - {{ $nodes }}
        {{- else }}
        httpGet: { path: /readyz, port: http }
        {{- end }}
        periodSeconds: 10
        timeoutSeconds: 10
        failureThreshold: 3
      # Whether the process answers, whatever the majority, the bucket and the load do.
      livenessProbe:
        httpGet: { path: /healthz, port: http }
        periodSeconds: 30
        timeoutSeconds: 10
        failureThreshold: 3
  volumes:
    - name: config
      downwardAPI:
        items: [{ path: yin.toml, fieldRef: { fieldPath: "metadata.annotations['yin.toml']" } }]
    - name: hold
      configMap: { name: {{ $name }}-hold, optional: true }
    - name: join
      secret:
        secretName: {{ $name }}-join
        # It is made when the cluster is founded.
        optional: true
        defaultMode: 0440
    {{- range $volume, $secret := $secrets }}
    - name: {{ $volume }}
      secret: { secretName: {{ $secret }}, defaultMode: 0440 }
    {{- end }}
    {{- if eq .role "learner" }}
    - name: data
      emptyDir: { sizeLimit: {{ .pods.storageLimit }} }
    {{- end }}
{{- end }}

{{- /*
The mounts of both containers. Call it with the Secrets by the names of their volumes. Those are whole folders, not
`subPath`: only these get new secrets while the pod runs.
*/}}
{{- define "yin.mounts" }}
- { name: data, mountPath: /var/lib/yin }
- { name: config, mountPath: /etc/yin }
- { name: join, mountPath: /run/yin/join }
{{- range $volume, $_ := . }}
- { name: {{ $volume }}, mountPath: /run/yin/{{ $volume }} }
{{- end }}
{{- end }}
