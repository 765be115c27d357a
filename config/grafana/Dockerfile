# Grafana for docker-compose.yml. The files are copied, because a mount is unreadable under SELinux or in a clone that was made
# with a strict umask. The mode applies to directories too.
FROM grafana/grafana:12.1.1
COPY --chmod=755 provisioning /etc/grafana/provisioning
COPY --chmod=755 dashboards /etc/grafana/dashboards
