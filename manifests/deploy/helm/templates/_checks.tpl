{{/*
These checks refuse values that would break the cluster, and say what to do instead. Those that use `lookup` find
nothing under `helm template`. There, the API server protects the CA, the storage and the number of members.
*/}}

{{/* Fails with a message that is given as a list of its parts. */}}
{{- define "martlet.refuse" }}
{{- fail (join " " .) }}
{{- end }}

{{- define "martlet.storage" -}}
{{ .Values.storage.size }} of the class {{ .Values.storage.className | default "(default)" }}
{{- end }}

{{- define "martlet.check" }}
{{- $name := include "martlet.name" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $facts := dict "root" . "name" $name "namespace" .Release.Namespace "values" .Values "installed" $installed }}

{{- include "martlet.checkAliases" . }}
{{- include "martlet.checkValues" $facts }}
{{- include "martlet.checkFlags" $facts }}
{{- include "martlet.checkMembers" $facts }}
{{- if dig "metadata" "annotations" "martlet/issuer" "" $installed }}
  {{- include "martlet.checkStorage" $facts }}
  {{- include "martlet.checkIssuer" $facts }}
  {{- include "martlet.checkVersion" $facts }}
  {{- include "martlet.checkRestore" $facts }}
  {{- include "martlet.checkClaims" $facts }}
{{- end }}
{{- end }}

{{/* A subchart cannot see its siblings, but all of them share the map .Release, in which the first leaves a note. */}}
{{- define "martlet.checkAliases" }}
{{- $first := get .Release "martletTemplates" | default .Template.BasePath }}
{{- $_ := set .Release "martletTemplates" $first }}
{{- if ne $first .Template.BasePath }}
  {{- include "martlet.refuse" (list
    (printf "%s and %s would become one store," (dir $first) (dir .Template.BasePath))
    "because the objects are named after the release. Install each store as a release of its own.") }}
{{- end }}
{{- end }}

{{- define "martlet.checkValues" }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" .name) }}
  {{- include "martlet.refuse" (list
    .name "cannot name a StatefulSet and its Service."
    "Choose a release name of at most 44 characters, which begins with a letter and contains no dot.") }}
{{- end }}

{{- if regexMatch "://|:[^/]*$" .values.image.repository }}
  {{- fail "image.repository takes neither a scheme nor a tag. Write REGISTRY/NAME, and set image.tag." }}
{{- end }}
{{- if hasPrefix "sha256:" (include "martlet.tag" .root) }}
  {{- fail "image.tag is only a digest. Write VERSION@sha256:DIGEST." }}
{{- end }}

{{- range .values.tls.extraNames }}
  {{- if regexMatch "^[0-9.]+$|[:/, ]" . }}
    {{- fail (printf "%q in tls.extraNames is not a DNS name. IP addresses belong in tls.extraAddresses." .) }}
  {{- end }}
{{- end }}

{{- if hasKey (.values.podLabels | default dict) "app" }}
  {{- fail "podLabels.app is refused, because the Services find the members by that label. Choose another label." }}
{{- end }}

{{- $isRestore := eq .values.mode "restore" }}
{{- if and $isRestore (not (or .values.restore.from .values.backup.location)) }}
  {{- fail "There is nothing to restore. Set backup.location or restore.from." }}
{{- end }}
{{- if and (eq .values.mode "run") (or .values.restore.from .values.restore.flags) }}
  {{- include "martlet.refuse" (list
    "restore.from and restore.flags have no effect with mode=run, and would mislead a later restore."
    "Remove them. To restore, upgrade with mode=stop, and then with mode=restore.") }}
{{- end }}

{{- if and (eq .values.tls.source "existing") (or .values.tls.extraNames .values.tls.extraAddresses) }}
  {{- fail "tls.extraNames and tls.extraAddresses cannot change existing certificates. Issue those with the names." }}
{{- end }}
{{- $hasOwnSecrets := omit .values.tls.existing "peerCommonName" | values | compact }}
{{- if and $hasOwnSecrets (ne .values.tls.source "existing") }}
  {{- fail "The Secrets in tls.existing would not be used. Set tls.source=existing." }}
{{- end }}
{{- if and .values.tls.certManager.issuerRef (ne .values.tls.source "cert-manager") }}
  {{- fail "tls.certManager.issuerRef would not be used. Set tls.source=cert-manager." }}
{{- end }}
{{- end }}

{{- define "martlet.checkFlags" }}
{{- $membership := "The chart sets the members' names and addresses. Use the values members and tls.extraNames." }}
{{- $certificates := "The chart configures mutual TLS. Use the values under tls." }}
{{- $remedies := dict
  "name|initial-cluster.*|.*advertise-.*|listen-(client|peer|metrics)-urls" $membership
  "cluster-init|join|store-only|discovery.*|volatile-.*" $membership
  "(peer-)?(cert-file|key-file|(trusted-)?ca-file|client-cert-auth|auto-tls)|tls-san" $certificates
  "peer-cert-allowed-.*|.*peer-skip-client-san-verification" $certificates
  "(data|wal)-dir" "The members would lose their data. Use the values under storage."
  "backup-.*" "Use the values under backup."
  "config-file" "The file would replace all flags. Put its settings under flags."
  "dry-run|version" "The members would exit at once. Run it with kubectl exec."
  "force-new-cluster" "Each member would become a cluster of its own. Restore a backup with mode=restore." }}

{{- range $flag, $_ := .values.flags }}
  {{- range $pattern, $remedy := $remedies }}
    {{- if regexMatch (printf "^(%s)$" $pattern) $flag }}
      {{- fail (printf "flags.%s is refused. %s" $flag $remedy) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $flag, $value := pick (.values.flags | default dict) "quota-backend-bytes" "max-request-bytes" }}
  {{- if not (regexMatch `^(null|"?[+-]?[0-9]+"?)$` (toJson $value)) }}
    {{- fail (printf "flags.%s takes a number of bytes, and not %v. For example, 2Gi is 2147483648." $flag $value) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "martlet.checkMembers" }}
{{- $claims := dig "spec" "volumeClaimTemplates" list .installed }}
{{- range until 3 }}
  {{- $claims = append $claims (lookup "v1" "PersistentVolumeClaim" $.namespace (printf "data-%s-%d" $.name .)) }}
{{- end }}

{{- range compact $claims }}
  {{- /* The claims of the plain manifests have the label, and no annotation. */}}
  {{- $isOfStatefulSet := eq (dig "metadata" "labels" "app" "" .) $.name }}
  {{- $members := dig "metadata" "annotations" "martlet/members" (ternary "3" "" $isOfStatefulSet) . }}
  {{- if and $members (ne $members (toString $.values.members)) }}
    {{- include "martlet.refuse" (list
      (printf "The volumes of %s belong to a cluster with members=%s, and that number cannot change." $.name $members)
      "Stop this release with mode=stop, install another release with the new number, and restore the backups into it."
      "See \"Change the number of members\" in the manual.") }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "martlet.checkStorage" }}
{{- $storage := get .installed.metadata.annotations "martlet/storage" }}
{{- if ne $storage (include "martlet.storage" .root) }}
  {{- include "martlet.refuse" (list
    (printf "The StatefulSet claims %s, which Kubernetes does not let an upgrade change." $storage)
    (printf "Run `kubectl -n %s delete statefulset %s --cascade=orphan`," .namespace .name)
    "which keeps the pods running, and upgrade again. Only new claims change, so also resize the existing ones.") }}
{{- end }}
{{- end }}

{{- define "martlet.checkIssuer" }}
{{- $annotations := .installed.metadata.annotations }}
{{- $keepsAuthority := eq (get $annotations "martlet/issuer") (include "martlet.issuer" .root) }}

{{- if eq .values.tls.source "existing" }}
  {{- $keepsAuthority = true }}
  {{- range $role := list "server" "peer" }}
    {{- $oldName := get $annotations (printf "martlet/%s-secret" $role) }}
    {{- $newName := include "martlet.secret" (list $.root $role) }}
    {{- $old := lookup "v1" "Secret" $.namespace $oldName | dig "data" "ca.crt" "" | b64dec | trim }}
    {{- $new := lookup "v1" "Secret" $.namespace $newName | dig "data" "ca.crt" "" | b64dec | trim }}
    {{- if not $new }}
      {{- fail (printf "There is no Secret %s with the key ca.crt. Create it first." $newName) }}
    {{- end }}
    {{- /* A planned change of the CA goes through a bundle of both. */}}
    {{- $keepsAuthority = and $keepsAuthority (or (contains $old $new) (contains $new $old)) }}
  {{- end }}
{{- else if and (eq .values.tls.source "chart") (eq (get $annotations "martlet/issuer") "existing") }}
  {{- /* The existing Secrets may be those that the chart once issued. */}}
  {{- $old := lookup "v1" "Secret" .namespace (get $annotations "martlet/peer-secret") | dig "data" "ca.crt" "" }}
  {{- $new := lookup "v1" "Secret" .namespace (print .name "-ca") | dig "data" "tls.crt" "" }}
  {{- $keepsAuthority = eq $old $new }}
{{- end }}

{{- if not $keepsAuthority }}
  {{- include "martlet.refuse" (list
    "These values would replace the CA, so restarted members could not reach the others."
    (printf "The certificates now come from: %s." (get $annotations "martlet/issuer"))
    "To replace the CA, uninstall the release, delete its Secrets, and install it again. The volumes keep the data.") }}
{{- end }}
{{- end }}

{{/* Only a ready pod counts, so that a mistyped tag can be corrected. */}}
{{- define "martlet.checkVersion" }}
{{- $minorVersion := "^v?[0-9]+\\.[0-9]+\\." }}
{{- $wanted := regexFind $minorVersion (include "martlet.tag" .root) }}

{{- range until (int .values.members) }}
  {{- $pod := lookup "v1" "Pod" $.namespace (printf "%s-%d" $.name .) }}
  {{- $isReady := false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
  {{- end }}

  {{- range dig "spec" "containers" list $pod }}
    {{- $tag := .image | splitList "@" | first | splitList ":" | last }}
    {{- $running := regexFind $minorVersion $tag }}
    {{- if and $isReady (eq .name "martlet") $running $wanted }}
      {{- if semverCompare (print "<" $running "0") (print $wanted "0") }}
        {{- include "martlet.refuse" (list
          (printf "%s runs %s, and an earlier minor version may refuse its data." $pod.metadata.name $tag)
          "To go back, install another release with that version, and restore a backup from before the upgrade.") }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "martlet.checkRestore" }}
{{- $isStopped := not .installed.spec.replicas }}
{{- $hasPods := false }}
{{- $restores := list }}
{{- range until (int .values.members) }}
  {{- if lookup "v1" "Pod" $.namespace (printf "%s-%d" $.name .) }}
    {{- $hasPods = true }}
  {{- end }}

  {{- /* A failed Job has changed nothing. */}}
  {{- $job := lookup "batch/v1" "Job" $.namespace (printf "%s-restore-%d" $.name .) }}
  {{- if dig "status" "succeeded" 0 $job }}
    {{- $restores = append $restores (get $job.metadata.annotations "martlet/restore") }}
  {{- else if dig "status" "active" 0 $job }}
    {{- $restores = append $restores "running" }}
  {{- else }}
    {{- $restores = append $restores "none" }}
  {{- end }}
{{- end }}

{{- if and (eq .values.mode "restore") (or $hasPods (not $isStopped)) }}
  {{- include "martlet.refuse" (list
    "The members still run. If a pod's node is dead, switch it off, and run `kubectl delete node NODE`."
    "Upgrade with mode=stop, wait until the pods are gone, and then restore.") }}
{{- end }}

{{- $isUnfinished := or (has "running" $restores) (gt (len (uniq $restores)) 1) }}
{{- if and (eq .values.mode "run") $isStopped $isUnfinished }}
  {{- include "martlet.refuse" (list
    "The last restore has not finished on all members, so they may have different data."
    (printf "Read `kubectl -n %s logs -l app=%s-restore`, and upgrade with mode=restore again." .namespace .name)
    "To start the members as they are, delete the Jobs with that label.") }}
{{- end }}
{{- end }}

{{/* Only a member's pod may create its claim. A Job could bind it to the node of another member's volume. */}}
{{- define "martlet.checkClaims" }}
{{- range until (int .values.members) }}
  {{- $name := printf "data-%s-%d" $.name . }}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" $.namespace $name }}
  {{- $isGone := or (not $claim) (dig "metadata" "deletionTimestamp" "" $claim) }}
  {{- if and (eq $.values.mode "restore") $isGone }}
    {{- include "martlet.refuse" (list
      (printf "The claim %s is missing or being deleted, and a restore needs every member's volume." $name)
      (printf "Delete any Jobs with the label app=%s-restore, and upgrade with mode=run, without --wait." $.name)
      "When all claims are bound, upgrade with mode=stop, and restore.") }}
  {{- end }}
{{- end }}
{{- end }}
