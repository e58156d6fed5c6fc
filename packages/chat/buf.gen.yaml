version: v2
plugins:
  - local: protoc-gen-es
    out: test/gen
    opt: [target=ts, import_extension=ts]
inputs:
  - directory: proto
