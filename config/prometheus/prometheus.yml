global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: quorate
    static_configs:
      - targets: ["node1:2379", "node2:2379", "node3:2379"]
  # The dashboard and the alerts treat both jobs as one cluster. The DNS name exists only while the
  # replica runs. Its dot keeps the search domains of the host from supplying another machine.
  - job_name: quorate/replicas
    dns_sd_configs:
      - {names: [replica1.], type: A, port: 2379}
    relabel_configs:
      - {target_label: instance, replacement: "replica1:2379"}
