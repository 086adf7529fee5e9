gateway:
  routes:
    # 订单
    - id: orders
      uri: lb://orders # main
      predicates:
        - Path=/orders/**
        - Method=GET
      filters:
      - name: Retry
        args: {retries: 3, series: [SERVER_ERROR]}
      - name: Limit
        args:
          limiter.rate: 10

    - {id: cart, uri: "lb://cart"}
    -
      uri: 'lb://web'
      id: rest
  open: [/login, /logout]
