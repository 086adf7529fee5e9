---
defaults: &defaults
    timeout: 5s
orders:
    <<: *defaults
    url: http://10.0.0.1
    retries: 3
pool:
    size: 1
    min: 0
    hosts:
        - 10.0.0.1
        - 10.0.0.12
--- # a section
pool.size: 2
mail:
    host: smtp
    port: 25
    user: shop
    tls: yes
    subject: 订单
    retry:
        count: 3
        delay: 1.5
    from: ""
---
spring:
    config:
        activate:
            on-profile: prod
pool:
    size: 30
    max: 50
---
