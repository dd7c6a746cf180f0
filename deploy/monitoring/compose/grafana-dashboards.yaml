apiVersion: 1
providers:
  - name: yin
    type: file
    options: { path: /etc/yin-dashboards }
