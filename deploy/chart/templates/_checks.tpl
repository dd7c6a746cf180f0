{{- /*
Rejects values that Kubernetes would accept but never run, or apply only in part. Helm renders before it changes
anything. `lookup` finds nothing without a cluster, as in `helm template`.
*/}}
{{- define "yin.checks" }}
{{- $name := include "yin.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $voters := .Values.voters }}

{{- $longest := .Values.learners.enabled | ternary (print $name "-learner") $name }}
{{- if gt (len $longest) 52 }}
{{- fail (printf "the release name is too long: Kubernetes creates no pods for the StatefulSet %s. Shorten it by %d characters" $longest (sub (len $longest) 52)) }}
{{- end }}

{{- with .Values.s3.serviceAccount }}
{{- if and (lookup "v1" "ServiceAccount" $namespace "default") (not (lookup "v1" "ServiceAccount" $namespace .)) }}
{{- fail (printf "s3.serviceAccount: there is no ServiceAccount %s in the namespace %s. Create it first" . $namespace) }}
{{- end }}
{{- end }}

{{- with (lookup "apps/v1" "StatefulSet" $namespace $name).spec }}
{{- if and (eq (int $voters.replicas) 1) (gt (int .replicas) 1) }}
{{- fail (printf "voters.replicas: going from %d to 1 would remove the majority. Follow docs/guides/kubernetes.md, \"Remove voters\"" (int .replicas)) }}
{{- end }}
{{- if and (lt (int $voters.replicas) (int .replicas)) (include "yin.previousPods" $) }}
{{- fail (printf "voters.replicas: pods of the previous chart could take the majority with them. Complete the upgrade with %d pods first" (int .replicas)) }}
{{- end }}
{{- $claim := (first .volumeClaimTemplates).spec }}
{{- $class := $claim.storageClassName | default "" }}
{{- if or (ne $claim.resources.requests.storage $voters.storage.size) (ne $class $voters.storage.className) }}
{{- fail (printf "voters.storage: Kubernetes cannot change this in a StatefulSet. Keep size %q and className %q, or see docs/guides/kubernetes.md, \"Enlarge the disks\"" $claim.resources.requests.storage $class) }}
{{- end }}
{{- end }}
{{- end }}
