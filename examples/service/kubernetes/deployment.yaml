# Pods without lasting disks. The store lives as long as a majority of the pods does, also through deployments.
apiVersion: apps/v1
kind: Deployment
metadata: { name: notes }
spec:
  replicas: 3
  # An old pod stops only when a new one has the data, and hands its vote to that one.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  selector: { matchLabels: { app: notes } }
  template:
    metadata: { labels: { app: notes } }
    spec:
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      # One host that fails must not take a majority along.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: { matchLabels: { app: notes } }
          # Count only the pods of one image, so that a new pod can start beside the old one that it replaces.
          matchLabelKeys: [pod-template-hash]
          # Do not count hosts that take no pods, such as a control plane.
          nodeTaintsPolicy: Honor
          # With fewer than three hosts, a pod waits instead of joining another one.
          minDomains: 3
      containers:
        - name: notes
          image: registry.example/notes:1
          env:
            - { name: PEERS, value: 'grp:7946' }
            - { name: CLUSTER_KEY, valueFrom: { secretKeyRef: { name: notes, key: cluster-key } } }
          # 160 MiB and three times the data of the store.
          resources: { requests: { memory: 256Mi } }
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2, timeoutSeconds: 3 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 10, failureThreshold: 9 }
          # Requests still arrive for a moment after a pod has been deleted.
          lifecycle: { preStop: { exec: { command: [sleep, '3'] } } }
          securityContext:
            { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/service }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: { medium: Memory } }
        - { name: data, emptyDir: {} }
