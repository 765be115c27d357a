# Prometheus for docker-compose.yml. The files are copied, because a mount would keep old rules after an upgrade, and is
# unreadable under SELinux or in a clone that was made with a strict umask.
FROM prom/prometheus:v3.5.0
COPY --chmod=644 prometheus.yml alerts.yml /etc/prometheus/
