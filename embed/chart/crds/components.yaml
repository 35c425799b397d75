apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: components.dapr.io
  labels:
    app.kubernetes.io/part-of: dapr
spec:
  group: dapr.io
  scope: Namespaced
  names:
    kind: Component
    listKind: ComponentList
    plural: components
    singular: component
    categories: [all, dapr]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - {name: Type, type: string, jsonPath: .spec.type}
        - {name: Version, type: string, jsonPath: .spec.version}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: An instance of a driver, such as one state store.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              required: [type]
              properties:
                type:
                  description: 'Category and driver, such as "state.redis".'
                  type: string
                  maxLength: 253
                  x-kubernetes-validations:
                    - rule: self.matches('^(binarystore|bindings|configuration|conversation|crypto|lock|middleware[.]http|nameresolution|pubsub|search|secretstores|state|vector|workflow)[.].+$')
                      message: 'want "category.driver", such as "state.redis"; the categories are binarystore, bindings, configuration, conversation, crypto, lock, middleware.http, nameresolution, pubsub, search, secretstores, state, vector and workflow'
                version:
                  description: The driver's version; v1 when empty.
                  type: string
                  pattern: '^(v[0-9]+([a-z]+[0-9]*)?)?$'
                ignoreErrors:
                  description: Makes a failing start of the component a warning.
                  type: boolean
                initTimeout:
                  description: 'Bounds one attempt to start it, such as "5s".'
                  type: string
                  pattern: '^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))*$'
                metadata:
                  description: The driver's settings.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: {type: string, minLength: 1}
                      value:
                        description: Any scalar. It goes before envRef, and that before secretKeyRef.
                        x-kubernetes-preserve-unknown-fields: true
                      envRef:
                        description: An environment variable of the sidecar.
                        type: string
                      secretKeyRef:
                        type: object
                        required: [name]
                        properties:
                          name:
                            description: The secret.
                            type: string
                            minLength: 1
                          key:
                            description: The key in the secret; the secret's name when empty.
                            type: string
            auth:
              type: object
              required: [secretStore]
              properties:
                secretStore:
                  description: The component that secretKeyRef refers to; Kubernetes' own secrets when empty.
                  type: string
            scopes:
              description: The ids of the apps it is for; all when empty.
              type: array
              items: {type: string}
