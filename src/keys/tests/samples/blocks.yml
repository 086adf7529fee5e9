# 订单服务
server:
  port: 8080   # HTTP
  servlet.context-path: /orders

spring:
  datasource:
    url: jdbc:mysql://10.0.0.1:3306/orders?useSSL=false&password=p1
    password: 'it''s'
    maxActive: "20"
  redis:
    # host: localhost
  cloud:
    gateway:
      routes:
      - id: orders # first
        uri: lb://orders
        predicates:
          - Path=/orders/**
      # second
      - id: users
        metadata: {zone: 东区, weight: 0.50}
    shared[0]:
      data-id: common.yml
    shared[1]:
      data-id: redis.yml
types: {octal: 010, hex: 0x1F, time: 12:30, big: 1_000, small: 0.00001, switch: on, none: ~}
date: 2024-01-01	# after a tab
tabs: {a: "1", b: 2	}
codes:
  404: missing
  "[/a.b]": path
escapes: "tab\t\u4e2d \" \\ 😀"
folded: >-
  one 10.0.0.1
  two

plain: one
  two
flow: {
  a: [1, two, "3"], # items
  b: {c: d},
  e: []
}
logging:
  level:
    com.shop: info
    com.shop.orders: debug
script: | # shell
  echo one
    # two
