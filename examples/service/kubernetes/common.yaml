# For the Deployment and for the StatefulSet.
apiVersion: v1
kind: Service
metadata: { name: notes }
spec:
  selector: { app: notes }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
# In DNS, this name has the addresses of all pods. They must find each other before they are ready.
apiVersion: v1
kind: Service
metadata: { name: grp }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: notes }
  ports:
    - { name: swim-udp, port: 7946, protocol: UDP }
    - { name: swim-tcp, port: 7946, protocol: TCP }
    - { name: raft, port: 7950, protocol: TCP }
---
# When hosts are drained, the next pod goes only after the last one's successor is ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: notes }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: notes } }
