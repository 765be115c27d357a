# For clients: members that have a quorum.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.service.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.service.annotations }}
  annotations: {{ toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "quorate.memberLabels" . | nindent 4 }}
  ports:
    - name: client
      port: {{ .Values.service.port }}
      targetPort: client
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
# Gives each member a name, and Prometheus its targets.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.headless" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: member
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{ include "quorate.memberLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
    # Pods report their state on these ports. A service mesh may reject connections to ports that no Service lists.
    - {name: empty-volume, port: 2382, targetPort: 2382}
    - {name: terminating, port: 2383, targetPort: 2383}
    - {name: staying, port: 2384, targetPort: 2384}
