// The names of the common fields in Kubernetes' protobuf messages. Other fields are shown by their numbers.
// A field is NUMBER=NAME, then [] for a list or {} for a map, then :TYPE if that cannot be guessed.

const object = (spec, status) => `1=metadata:Meta 2=spec:${spec} 3=status:${status}`;

const MESSAGES = {
    Object: "1=metadata:Meta",
    Meta: `1=name 2=generateName 3=namespace 5=uid 6=resourceVersion 7=generation 8=creationTimestamp:time
        9=deletionTimestamp:time 10=deletionGracePeriodSeconds 11=labels{}:text 12=annotations{}:text
        13=ownerReferences[]:Owner 14=finalizers[] 17=managedFields[]:Manager`,
    Owner: "1=kind 3=name 4=uid 5=apiVersion 6=controller:bool 7=blockOwnerDeletion:bool",
    Manager: "1=manager 2=operation 3=apiVersion 4=time:time 6=fieldsType 7=fieldsV1:wrapped 8=subresource",
    Selector: "1=matchLabels{}:text 2=matchExpressions[]",
    Reference: "1=kind 2=namespace 3=name 4=uid 5=apiVersion 6=resourceVersion 7=fieldPath",

    ConfigMap: "1=metadata:Meta 2=data{}:text 3=binaryData{}:text 4=immutable:bool",
    Secret: "1=metadata:Meta 2=data{}:text 3=type 5=immutable:bool",
    Event: `1=metadata:Meta 2=involvedObject:Reference 3=reason 4=message:text 5=source 6=firstTimestamp:time
        7=lastTimestamp:time 8=count 9=type 10=eventTime:time 12=action 14=reportingComponent 15=reportingInstance`,
    Lease: "1=metadata:Meta 2=spec:LeaseSpec",
    LeaseSpec: "1=holderIdentity 2=leaseDurationSeconds 3=acquireTime:time 4=renewTime:time 5=leaseTransitions",
    Namespace: object("NamespaceSpec", "NamespaceStatus"),
    NamespaceSpec: "1=finalizers[]",
    NamespaceStatus: "1=phase 2=conditions[]",

    Pod: object("PodSpec", "PodStatus"),
    Template: "1=metadata:Meta 2=spec:PodSpec",
    PodSpec: `1=volumes[] 2=containers[]:Container 3=restartPolicy 4=terminationGracePeriodSeconds 6=dnsPolicy
        7=nodeSelector{}:text 8=serviceAccountName 9=serviceAccount 10=nodeName 11=hostNetwork:bool 12=hostPID:bool
        13=hostIPC:bool 14=securityContext 15=imagePullSecrets[] 16=hostname 18=affinity 19=schedulerName
        20=initContainers[]:Container 22=tolerations[]:Toleration 24=priorityClassName 25=priority
        30=enableServiceLinks:bool 31=preemptionPolicy`,
    Toleration: "1=key 2=operator 3=value 4=effect 5=tolerationSeconds",
    Container: `1=name 2=image 3=command[]:text 4=args[]:text 5=workingDir 6=ports[]:Port 7=env[]:Variable
        8=resources:Resources 9=volumeMounts[]:Mount 10=livenessProbe 11=readinessProbe 13=terminationMessagePath
        14=imagePullPolicy 15=securityContext 16=stdin:bool 17=stdinOnce:bool 18=tty:bool 20=terminationMessagePolicy`,
    Port: "1=name 2=hostPort 3=containerPort 4=protocol",
    Variable: "1=name 2=value:text 3=valueFrom",
    Resources: "1=limits{}:wrapped 2=requests{}:wrapped",
    Mount: "1=name 2=readOnly:bool 3=mountPath 4=subPath",
    PodStatus: `1=phase 2=conditions[]:PodCondition 3=message 4=reason 5=hostIP 6=podIP 7=startTime:time
        8=containerStatuses[]:ContainerStatus 9=qosClass`,
    PodCondition: "1=type 2=status 3=lastProbeTime:time 4=lastTransitionTime:time 5=reason 6=message",
    ContainerStatus: "1=name 2=state 3=lastState 4=ready:bool 5=restartCount 6=image 7=imageID 8=containerID",

    Node: object("NodeSpec", "NodeStatus"),
    NodeSpec: "1=podCIDR 3=providerID 4=unschedulable:bool 5=taints[] 7=podCIDRs[]",
    NodeStatus: `1=capacity{}:wrapped 2=allocatable{}:wrapped 4=conditions[]:NodeCondition 5=addresses[] 7=nodeInfo
        8=images[]`,
    NodeCondition: "1=type 2=status 3=lastHeartbeatTime:time 4=lastTransitionTime:time 5=reason 6=message",
    Service: "1=metadata:Meta 2=spec:ServiceSpec 3=status",
    ServiceSpec: `1=ports[]:ServicePort 2=selector{}:text 3=clusterIP 4=type 7=sessionAffinity 17=ipFamilyPolicy
        18=clusterIPs[] 19=ipFamilies[] 22=internalTrafficPolicy`,
    ServicePort: "1=name 2=protocol 3=port 4=targetPort 5=nodePort",

    Deployment: object("DeploymentSpec", "DeploymentStatus"),
    DeploymentSpec: `1=replicas 2=selector:Selector 3=template:Template 4=strategy 5=minReadySeconds
        6=revisionHistoryLimit 7=paused:bool 9=progressDeadlineSeconds`,
    DeploymentStatus: `1=observedGeneration 2=replicas 3=updatedReplicas 4=availableReplicas 5=unavailableReplicas
        6=conditions[] 7=readyReplicas`,
    ReplicaSet: "1=metadata:Meta 2=spec:SetSpec 3=status",
    StatefulSet: "1=metadata:Meta 2=spec:SetSpec 3=status",
    SetSpec: "1=replicas 2=selector:Selector 3=template:Template",
    DaemonSet: "1=metadata:Meta 2=spec:DaemonSetSpec 3=status",
    DaemonSetSpec: "1=selector:Selector 2=template:Template 3=updateStrategy",
};

const parse = text => new Map([...text.matchAll(/(\d+)=(\w+)(\[\]|\{\})?(?::(\w+))?/g)].map(
    ([, number, name, form, type]) => [Number(number), {name, form, type}]));
const messages = new Map(Object.entries(MESSAGES).map(([name, text]) => [name, parse(text)]));

/** The known fields of a message by number; undefined for an unknown message. */
export const messageFields = name => messages.get(name);
