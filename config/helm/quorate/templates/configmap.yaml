apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.fullname" . }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
data:
  # Read by each container when it starts. Not part of the pod template, so that scaling restarts no pod.
  replicas: {{ .Values.replicaCount | quote }}
  # The pods of an earlier revision mount these two as well, with an earlier image.
  common.sh: | {{ .Files.Get "files/common.sh" | nindent 4 }}
  start.sh: | {{ .Files.Get "files/start.sh" | nindent 4 }}
