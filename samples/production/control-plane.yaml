global:
  ha: {enabled: true}
networkPolicy: {enabled: true}
dapr_scheduler: {resources: {requests: {memory: 512Mi}}}
dapr_placement: {resources: {requests: {memory: 128Mi}}}
dapr_operator: {resources: {requests: {memory: 128Mi}}}
dapr_sentry: {resources: {requests: {memory: 64Mi}}}
dapr_sidecar_injector: {resources: {requests: {memory: 64Mi}}}
