# One agent for the applications of a host: nacre agent --settings /etc/nacre/agent.yaml (docs/agent.md)
server: nacre-1,nacre-2,nacre-3
user: host-agent
password-file: /etc/nacre/agent.password
cache: /var/lib/nacre-agent/cache
# A restart of the agent leaves the applications registered.
keep-registered: true

services:
  - name: orders
    port: 8080
    check: http://127.0.0.1:8080/health
    metadata: {version: "2"}
    maintenance-file: /run/orders.maintenance

files:
  - path: /etc/orders/app.yaml
    config: orders.yaml
    mode: "0640"
    reload: [systemctl, reload, orders]
  - path: /etc/nginx/conf.d/orders.conf
    template: /etc/nacre/upstreams.j2
    services: [orders]
    # nginx tests only whole configurations, so the candidate is included in a minimal one.
    validate: >-
      test=$(mktemp) && trap 'rm "$test"' EXIT &&
      echo "events {} http { include $NACRE_FILE; }" >"$test" && nginx -qt -c "$test"
    reload: nginx -s reload

watch: [orders]
dns: 127.0.0.1:8600
http: 127.0.0.1:8850
