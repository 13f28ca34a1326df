# docs/operating/three-hosts.md describes the variables.
millrace:
  hosts:
    broker-1.example: { millrace_node_id: 1 }
    broker-2.example: { millrace_node_id: 2 }
    broker-3.example: { millrace_node_id: 3 }
  vars:
    millrace_deb: millrace.deb
    # One directory on each drive.
    millrace_data: [/var/lib/millrace/nvme0, /var/lib/millrace/nvme1]
    millrace_settings:
      origins: https://app.example
      log.retention.hours: 168

# Leave this group out if you already have a Prometheus.
prometheus:
  hosts:
    monitor.example:
