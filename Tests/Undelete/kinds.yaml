# An object of each stored kind that a control plane does not create by itself. The namespace is given to kubectl.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: web}, automountServiceAccountToken: false}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {colour: red, empty: ""}, binaryData: {raw: //4=}}
- {apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {password: swordfish}}
- {apiVersion: v1, kind: LimitRange, metadata: {name: web}, spec: {limits: [{type: Container, default: {cpu: 500m}}]}}
- {apiVersion: v1, kind: ResourceQuota, metadata: {name: web}, spec: {hard: {requests.example.com/gpu: "4"}}}
- {apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {clusterIP: None}}
- {apiVersion: v1, kind: Endpoints, metadata: {name: headless}, subsets: [{addresses: [{ip: 192.0.2.1}]}]}
- apiVersion: v1
  kind: Service
  metadata: {name: web}
  spec:
    type: NodePort
    selector: {app: web}
    ports: [{name: http, port: 80, targetPort: http}, {name: https, port: 443, nodePort: 30001}]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec: &workload
    selector: &selector {matchLabels: {app: web}}
    template: &template
      metadata: {labels: {app: web}}
      spec: &pod
        volumes: [{name: settings, configMap: {name: web}}, {name: scratch, emptyDir: {}}]
        containers:
        - {name: web, image: "shop:monday", readinessProbe: {httpGet: {port: 8080}}, securityContext: {runAsUser: 0}}
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: *workload}
- {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: *workload}
- {apiVersion: v1, kind: ReplicationController, metadata: {name: old}, spec: {replicas: 0, template: *template}}
- {apiVersion: v1, kind: PodTemplate, metadata: {name: web}, template: *template}
- {apiVersion: v1, kind: Pod, metadata: {name: alone}, spec: *pod}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: import}
  spec: &job {template: {spec: {restartPolicy: Never, containers: [{name: import, image: import}]}}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: report}
  spec: {schedule: 0 0 29 2 *, jobTemplate: {spec: *job}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: db}
  spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: db}}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: web}
  spec: {minAvailable: 1, selector: *selector}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: data}
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /data}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- {apiVersion: v1, kind: Node, metadata: {name: one}}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: open}
  spec: {podSelector: {}, ingress: [{}]}
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: web}, spec: {controller: example.com/web}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web}
  spec: {rules: [{http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: nothing}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: web}
  rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: web}
  roleRef: &role {kind: ClusterRole, name: web}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: web}, roleRef: *role}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: small}, handler: small}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: slow}, provisioner: example.com/disk}
- {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: example.com}, spec: {}}
- {apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: one}, spec: {drivers: []}}
- apiVersion: storage.k8s.io/v1
  kind: CSIStorageCapacity
  metadata: {name: slow}
  storageClassName: slow
  capacity: 1Ti
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttributesClass
  metadata: {name: a}
  driverName: example.com
  parameters: {a: b}
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttachment
  metadata: {name: data}
  spec: {attacher: example.com, nodeName: one, source: {persistentVolumeName: data}}
- {apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu}, spec: {}}
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaim
  metadata: {name: gpu}
  spec: &claim {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: gpu}, spec: {spec: *claim}}
- apiVersion: resource.k8s.io/v1
  kind: ResourceSlice
  metadata: {name: gpu}
  spec: {driver: example.com, nodeName: one, pool: {name: a, resourceSliceCount: 1}, devices: [{name: a}]}
- {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: none}}
- {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: none}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: any}
  spec:
    validations: [{expression: "true"}]
    matchConstraints:
      resourceRules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [widgets]}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata: {name: any}
  spec: {policyName: any, validationActions: [Audit]}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {plural: widgets, kind: Widget}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
