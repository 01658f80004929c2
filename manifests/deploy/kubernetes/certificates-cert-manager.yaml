# Certificates for the members and one client from cert-manager, which also renews them. Members load renewed
# certificates without a restart.
apiVersion: v1
kind: Namespace
metadata:
  name: martlet
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: martlet-self-signed
  namespace: martlet
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: martlet-ca
  namespace: martlet
spec:
  isCA: true
  commonName: martlet-ca
  secretName: martlet-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    # A renewal with a new key would replace the CA.
    rotationPolicy: Never
  issuerRef:
    name: martlet-self-signed
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: martlet
  namespace: martlet
spec:
  ca:
    secretName: martlet-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: martlet-server
  namespace: martlet
spec:
  secretName: martlet-server-tls
  commonName: martlet-server
  duration: 2160h
  renewBefore: 720h
  usages: [server auth, client auth]
  dnsNames:
  - "*.martlet.martlet.svc"
  - "*.martlet.martlet.svc.cluster.local"
  - martlet.martlet.svc
  - martlet-client.martlet.svc
  - martlet-client.martlet.svc.cluster.local
  - localhost
  - martlet
  - martlet.martlet
  - martlet-client
  - martlet-client.martlet
  - martlet.martlet.svc.cluster.local
  ipAddresses: [127.0.0.1]
  privateKey:
    algorithm: ECDSA
    size: 256
  issuerRef:
    name: martlet
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: martlet-peer
  namespace: martlet
spec:
  secretName: martlet-peer-tls
  commonName: martlet-peer
  duration: 2160h
  renewBefore: 720h
  usages: [server auth, client auth]
  dnsNames: ["*.martlet.martlet.svc", "*.martlet.martlet.svc.cluster.local", localhost]
  ipAddresses: [127.0.0.1]
  privateKey:
    algorithm: ECDSA
    size: 256
  issuerRef:
    name: martlet
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: martlet-client
  namespace: martlet
spec:
  secretName: martlet-client-tls
  commonName: kube-apiserver
  duration: 2160h
  renewBefore: 720h
  usages: [client auth]
  privateKey:
    algorithm: ECDSA
    size: 256
  issuerRef:
    name: martlet
    kind: Issuer
