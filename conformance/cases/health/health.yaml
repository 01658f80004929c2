# gRPC health checking. Source: https://grpc.io/docs/guides/health-checking/.
area: health
level: "3.4"
cases:
  - name: check
    doc: Health.Check without a service name returns SERVING [gRPC health checking]
    steps:
      - {call: Health/Check, response: {status: SERVING}}

  - name: check-empty-service
    doc: An empty service name stands for the whole server [gRPC health checking]
    steps:
      - {call: Health/Check, request: {service: ""}, response: {status: SERVING}}

  - name: check-unknown-service
    doc: Health.Check of an unknown service is NOT_FOUND [gRPC health checking]
    steps:
      - {call: Health/Check, request: {service: no.such.Service}, error: {code: NOT_FOUND, message: unknown service}}

  - name: watch
    doc: Health.Watch returns the current state at once and stays open [gRPC health checking]
    steps:
      - {open: h, method: Health/Watch, request: {service: ""}}
      - {finish: h}
      - {expect: h, response: {status: SERVING}}
      - {silence: h, ms: 200}

  - name: watch-unknown-service
    doc: Health.Watch of an unknown service returns SERVICE_UNKNOWN and stays open [gRPC health checking]
    steps:
      - {open: h, method: Health/Watch, request: {service: no.such.Service}}
      - {finish: h}
      - {expect: h, response: {status: SERVICE_UNKNOWN}}
      - {silence: h, ms: 100}
