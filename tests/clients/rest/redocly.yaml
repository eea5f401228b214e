# Rules of the linter for the OpenAPI document.
extends: [recommended]
rules:
  operation-operationId: error
  no-invalid-media-type-examples: error
  no-invalid-parameter-examples: error
  no-invalid-schema-examples: error
