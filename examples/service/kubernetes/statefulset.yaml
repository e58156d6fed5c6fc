# Pods with lasting disks. The store also survives when all pods stop at the same time.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: notes }
spec:
  serviceName: grp
  replicas: 3
  # The first pod is ready only when the others run.
  podManagementPolicy: Parallel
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: notes } } }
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
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 5Gi } } }
