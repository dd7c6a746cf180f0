{{- /*
The pod of a node. Call it with (dict "root" $ "role" "voter" or "learner" "pods" the settings of that set).

A pod with an empty disk can only join: `place` waits for the Secret with the join token. Only
deploy/kubernetes.sh founds a cluster, once.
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
{{- $join := list }}
{{- range $number := until (int $values.voters.replicas) }}
{{- $join = append $join (printf "%s-%d.%s-nodes.%s.svc:7001" $name $number $name $root.Release.Namespace) }}
{{- end }}
{{- /* YIN_DATA is not the volume itself, whose owner is root. The advertised name stays when the pod gets another address. */}}
{{- $env := dict
  "YIN_DATA" "/var/lib/yin/node"
  "YIN_HTTP_LISTEN" ":8080"
  "YIN_CLUSTER_LISTEN" ":7001"
  "YIN_CLUSTER_ADVERTISE" (printf "$(POD_NAME).%s-nodes.%s.svc:7001" $name $root.Release.Namespace)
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
metadata:
  # No version: a new chart with the same image must not restart the pods.
  labels: {{ include "yin.pods" . }}
  annotations:
    # Changed settings restart the pods, one after the other.
    checksum/config: {{ $values.config | sha256sum }}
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
      command: [tini, --, bash, -euc]
      args:
        - |
          if [ ! -e "$YIN_DATA/identity.json" ] && [ ! -s "$YIN_TOKEN_FILE" ]; then
            echo "This pod has no data, and there is no Secret {{ $name }}-join with a join token."
            echo "For a new cluster, run deploy/kubernetes.sh. It makes the Secret."
            until [ -e "$YIN_DATA/identity.json" ] || [ -s "$YIN_TOKEN_FILE" ]; do sleep 1; done
          fi
          # The name of a new pod may take half a minute to lead to it.
          host=${YIN_CLUSTER_ADVERTISE%:*}
          until getent ahosts "$host" | grep -qwF "$POD_IP"; do sleep 1; done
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
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 128Mi }
      volumeMounts: &mounts
        - name: data
          mountPath: /var/lib/yin
        - name: tmp
          mountPath: /tmp
        - name: config
          mountPath: /etc/yin
        # Whole folders, not `subPath`: only these get new secrets while the pod runs.
        - name: join
          mountPath: /run/yin/join
        {{- if $values.s3.existingSecret }}
        - name: s3
          mountPath: /run/yin/s3
        {{- end }}
        {{- if $values.https.existingSecret }}
        - name: https
          mountPath: /run/yin/https
        {{- end }}
        {{- if $values.admin.existingSecret }}
        - name: admin
          mountPath: /run/yin/admin
        {{- end }}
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
      args: [serve, --config, /etc/yin/yin.toml]
      env: *env
      securityContext: *restricted
      volumeMounts: *mounts
      resources:
        {{- toYaml .pods.resources | nindent 8 }}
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
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 8640
      readinessProbe:
        {{- if eq $values.readyFor "reads" }}
        exec:
          command:
            - bash
            - -c
            - {{ $root.Files.Get "ready.sh" | quote }}
            - ready.sh
            - 127.0.0.1:8080
            {{- range $join }}
            - {{ . | replace ":7001" ":8080" }}
            {{- end }}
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
    - name: tmp
      emptyDir: {}
    - name: config
      configMap: { name: {{ $name }} }
    - name: join
      secret:
        secretName: {{ $name }}-join
        # It is made when the cluster is founded.
        optional: true
        defaultMode: 0440
    {{- if $values.s3.existingSecret }}
    - name: s3
      secret: { secretName: {{ $values.s3.existingSecret }}, defaultMode: 0440 }
    {{- else if not $values.s3.serviceAccount }}
    {{- fail "s3.existingSecret: name a Secret with the keys access-key and secret-key. On AWS, s3.serviceAccount will do" }}
    {{- end }}
    {{- with $values.https.existingSecret }}
    - name: https
      secret: { secretName: {{ . }}, defaultMode: 0440 }
    {{- end }}
    {{- with $values.admin.existingSecret }}
    - name: admin
      secret: { secretName: {{ . }}, defaultMode: 0440 }
    {{- end }}
    {{- if eq .role "learner" }}
    - name: data
      emptyDir: { sizeLimit: {{ .pods.storageLimit }} }
    {{- end }}
{{- end }}
