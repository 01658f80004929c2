# The objects of test_twins.py. TWIN stands for the twin's name. `edits` and `statuses` are merge patches, which both twins get in
# a seeded order. `one-way` is a patch that the API server does not let anybody undo, and `refusal` is a part of our message.
- path: apis/apps/v1/namespaces/default/deployments
  object: &workload
    spec:
      selector: &selector {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec: &pod {containers: [{name: web, image: "web:1"}]}
  edits:
  - &image {spec: {template: {spec: {containers: [{name: web, image: "web:2"}]}}}}
  - {spec: {replicas: 4}}
  statuses: &replicas [{replicas: 1, observedGeneration: 1}, {replicas: 3, readyReplicas: 1}]
- path: apis/apps/v1/namespaces/default/statefulsets
  object: *workload
  edits: [*image, {spec: {replicas: 4}}]
  statuses: *replicas
- path: apis/apps/v1/namespaces/default/daemonsets
  object: *workload
  edits: [*image, {spec: {minReadySeconds: 4}}]
  statuses: [{numberReady: 2}]
- path: apis/batch/v1/namespaces/default/jobs
  object:
    spec: &job {template: {spec: {<<: *pod, restartPolicy: Never}}}
  edits: [{spec: {parallelism: 2}}, {spec: {activeDeadlineSeconds: 600}}]
  statuses: [{failed: 1, startTime: "2020-01-01T03:00:00Z"}]
- path: apis/batch/v1/namespaces/default/cronjobs
  object: {spec: {schedule: 0 3 * * *, jobTemplate: {spec: *job}}}
  edits: [{spec: {jobTemplate: *image}}, {spec: {suspend: true}}]
  statuses: [{lastScheduleTime: "2020-01-01T03:00:00Z"}, {lastScheduleTime: "2020-01-02T03:00:00Z"}]
- path: apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers
  object: {spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}
  edits: [{spec: {maxReplicas: 9}}]
  statuses: [{desiredReplicas: 2, conditions: [{type: AbleToScale, status: "True"}]}]
- path: apis/policy/v1/namespaces/default/poddisruptionbudgets
  object: {spec: {minAvailable: 1, selector: *selector}}
  edits: [{spec: {minAvailable: 50%}}]
  statuses: [{currentHealthy: 2, disruptionsAllowed: 1}]

- path: api/v1/namespaces/default/pods
  object: {spec: *pod}
  edits: [{spec: {containers: [{name: web, image: "web:2"}]}}]
  statuses: [{phase: Running}]
  binding: {target: {name: one}}
  refusal: before the Pod had a node
- path: api/v1/namespaces/default/pods
  object: {spec: {<<: *pod, tolerations: [{operator: Exists}]}}
  one-way: {spec: {tolerations: [{operator: Exists}, {key: gpu, operator: Exists}]}}
  refusal: lacks a toleration
- path: api/v1/namespaces/default/configmaps
  object: {data: {colour: red}, binaryData: {raw: //4=}}
  edits: [{data: {colour: blue, size: large}}, {binaryData: null}]
- path: api/v1/namespaces/default/configmaps
  object: {data: {colour: red}}
  one-way: {data: {colour: blue}, immutable: true}
  refusal: immutable
- path: api/v1/namespaces/default/secrets
  object: {stringData: {password: swordfish}}
  edits: [{stringData: {password: herring}}]
- path: api/v1/namespaces/default/serviceaccounts
  object: {}
  edits: [{imagePullSecrets: [{name: registry}]}]
- path: api/v1/namespaces/kube-public/resourcequotas
  object: {spec: {hard: {pods: "4"}}}
  edits: [{spec: {hard: {pods: "1"}}}]
  statuses: [{used: {pods: "1"}}]
- path: api/v1/namespaces
  object: {}
  statuses: [{conditions: [{type: Seen, status: "True"}]}]
- path: api/v1/nodes
  object: {}
  edits: [{spec: {unschedulable: true}}, {spec: {taints: [{key: gpu, effect: NoSchedule}]}}]
  statuses: [{capacity: {cpu: "2"}}]
  one-way: {spec: {providerID: "k3s://TWIN"}}
  refusal: before the Node had

- path: api/v1/namespaces/default/services
  object: {spec: {type: LoadBalancer, ports: [{port: 80}]}}
  edits: [{spec: {selector: {app: db}}}, {spec: {sessionAffinity: ClientIP}}]
  statuses: [&address {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}]
- path: api/v1/namespaces/default/services
  object: {spec: {ports: [{port: 80}]}}
  in-order: [{spec: {type: LoadBalancer}}, {status: *address}]
- path: api/v1/namespaces/default/services
  object: {spec: {ports: [{port: 80}]}}
  in-order: [{spec: {type: ExternalName, externalName: example.com}}, {spec: {type: ClusterIP, externalName: null}}]
  refusal: another cluster IP
- path: apis/discovery.k8s.io/v1/namespaces/default/endpointslices
  object: {addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}]}
  edits: [{endpoints: [{addresses: [192.0.2.2]}]}]
- path: apis/networking.k8s.io/v1/namespaces/default/ingresses
  object: {spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}
  edits: [{spec: {defaultBackend: {service: {name: db}}}}]
  statuses: [*address]
- path: apis/networking.k8s.io/v1/namespaces/default/networkpolicies
  object: {spec: {podSelector: {}, ingress: [{}]}}
  edits: [{spec: {ingress: null}}]

- path: apis/rbac.authorization.k8s.io/v1/clusterroles
  object: {rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]}
  edits: [{rules: []}]
- path: apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings
  object: {roleRef: {kind: ClusterRole, name: view}, subjects: [{kind: User, name: admin}]}
  edits: [{subjects: []}]
- path: apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations
  object: {}
  edits:
  - webhooks:
    - {name: a.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: "https://127.0.0.1:1"}}

- path: api/v1/persistentvolumes
  object: {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /data}}}
  edits: [{spec: {persistentVolumeReclaimPolicy: Delete}}]
  statuses: [{phase: Available}]
  one-way: {spec: {nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}}}}
  refusal: no node affinity
- path: api/v1/namespaces/default/persistentvolumeclaims
  object:
    spec: &claim {accessModes: [ReadWriteOnce], storageClassName: growing, resources: {requests: {storage: 900Mi}}}
  one-way: {spec: {volumeName: TWIN}}
  refusal: before the claim was bound
- path: api/v1/namespaces/default/persistentvolumeclaims
  object: {spec: {<<: *claim, volumeName: TWIN}}
  in-order:
  - {status: {phase: Bound, capacity: {storage: 900Mi}}}
  - {spec: {resources: {requests: {storage: 2G}}}}
  - {spec: {resources: {requests: {storage: 1Ti}}}}
  refusal: cannot shrink

- path: apis/apiextensions.k8s.io/v1/customresourcedefinitions
  object:
    metadata: {name: feeds.TWIN.example.com}
    spec: &definition
      group: TWIN.example.com
      scope: Namespaced
      names: {plural: feeds, kind: Feed}
      versions: [&first {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
  edits: [{spec: {names: {shortNames: [fd]}}}]
  one-way: &moved {spec: {versions: [{<<: *first, storage: false}, {<<: *first, name: v2}]}}
  refusal: lacks v2
- path: apis/apiextensions.k8s.io/v1/customresourcedefinitions
  object:
    metadata: {name: feeds.TWIN.example.com}
    spec: {<<: *definition, versions: [*first, {<<: *first, name: v2, storage: false}]}
  in-order: [*moved, {status: {storedVersions: [v2]}}]
# Only the first of these two kinds has a status subresource.
- path: apis/example.com/v1/namespaces/default/logins
  object: {apiVersion: example.com/v1, kind: Login, spec: {host: good, weight: 0.1, serial: 9007199254740993}}
  edits: [{spec: {host: bad}}, {extra: [1, null]}]
  statuses: [{observedGeneration: 1}, {observedGeneration: 2, ready: false}]
- path: apis/example.com/v1/namespaces/default/notes
  object: {apiVersion: example.com/v1, kind: Note, spec: {text: good}}
  edits: [{spec: {text: bad}}, {status: {read: true}}]
