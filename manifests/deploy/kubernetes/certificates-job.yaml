# For clusters without cert-manager: creates a CA, and certificates for the members and one client, as Secrets. To renew
# a certificate, delete its Secret and this Job, and apply the file again. The CA (the Secret martlet-ca) stays, and
# members load the new certificate without a restart.
apiVersion: v1
kind: Namespace
metadata:
  name: martlet
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: martlet-certificates
  namespace: martlet
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: martlet-certificates
  namespace: martlet
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: martlet-certificates
  namespace: martlet
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: martlet-certificates
subjects:
- kind: ServiceAccount
  name: martlet-certificates
  namespace: martlet
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: martlet-certificates
  namespace: martlet
data:
  make.sh: |
    #!/bin/sh
    # Needs openssl and kubectl. Private keys are written to an emptyDir in memory and stored only as Secrets. Existing
    # Secrets are never replaced, so a Job that failed half-way can be repeated.
    set -eu
    umask 077
    cd "${WORK:-/work}"
    days=3650
    mode=${1:-}
    hosts='DNS:*.martlet.martlet.svc,DNS:*.martlet.martlet.svc.cluster.local,DNS:martlet.martlet.svc'
    hosts="$hosts,DNS:martlet-client.martlet.svc,DNS:martlet-client.martlet.svc.cluster.local"
    hosts="$hosts,DNS:martlet,DNS:martlet.martlet,DNS:martlet.martlet.svc.cluster.local"
    hosts="$hosts,DNS:martlet-client,DNS:martlet-client.martlet"
    hosts="$hosts,DNS:localhost,IP:127.0.0.1"
    exists() { [ "$mode" != files-only ] && kubectl -n martlet get secret "$1" >/dev/null 2>&1; }
    store() { # SECRET NAME=FILE...
      [ "$mode" = files-only ] && return 0
      secret=$1
      shift
      for pair; do set -- "$@" "--from-file=$pair"; shift; done
      kubectl -n martlet create secret generic "$secret" "$@"
    }
    if exists martlet-ca; then
      kubectl -n martlet get secret martlet-ca -o 'jsonpath={.data.tls\.crt}' | base64 -d > ca.crt
      kubectl -n martlet get secret martlet-ca -o 'jsonpath={.data.tls\.key}' | base64 -d > ca.key
    else
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days $days \
        -keyout ca.key -out ca.crt -subj /CN=martlet-ca
      store martlet-ca tls.crt=ca.crt tls.key=ca.key
    fi
    issue() { # NAME USAGE SUBJECT [HOSTS]
      exists "martlet-$1-tls" && return 0
      printf 'extendedKeyUsage=%s\n' "$2" > "$1.ext"
      [ -z "${4:-}" ] || printf 'subjectAltName=%s\n' "$4" >> "$1.ext"
      openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -out "$1.csr" -subj "/CN=$3"
      openssl x509 -req -in "$1.csr" -CA ca.crt -CAkey ca.key -CAcreateserial -days $days -extfile "$1.ext" \
        -out "$1.crt"
      store "martlet-$1-tls" tls.crt="$1.crt" tls.key="$1.key" ca.crt=ca.crt
    }
    issue server serverAuth,clientAuth martlet-server "$hosts"
    issue peer serverAuth,clientAuth martlet-peer "$hosts"
    issue client clientAuth kube-apiserver
---
apiVersion: batch/v1
kind: Job
metadata:
  name: martlet-certificates
  namespace: martlet
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: martlet-certificates
      containers:
      - name: make
        # Any image with sh, openssl and kubectl.
        image: registry.example.com/tools/kubectl-openssl:1.36
        command: [sh, /scripts/make.sh]
        volumeMounts:
        - name: scripts
          mountPath: /scripts
        - name: work
          mountPath: /work
      volumes:
      - name: scripts
        configMap:
          name: martlet-certificates
      - name: work
        emptyDir:
          medium: Memory
