# Prometheus for a Creel cluster. Start each node's creeld with --metrics-addr ADDRESS:9323, and list all nodes below:
# each reports its own tasks, and the managers also report the cluster.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: creel
    static_configs:
      - targets: ["node1:9323", "node2:9323", "node3:9323"]
