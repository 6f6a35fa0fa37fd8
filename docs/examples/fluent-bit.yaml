# Passes writ's events (a collector of the type http-json) to Elasticsearch. It ran with Fluent Bit 5.1.1 and a simulated Elasticsearch.
#
# The http input can't check a secret header, so put a secret of letters and digits into the address that writ uses:
# https://fluent.example.org:9880/writ.SECRET. Events sent to other paths are dropped.
#
# Fluent Bit can still lose the last events if its machine loses power, and those that Elasticsearch rejects.
service:
  storage.path: /var/lib/fluent-bit
parsers:
  - name: writ
    format: regex
    regex: ^(?<time>.+)$
    time_key: time
    time_format: "%Y-%m-%dT%H:%M:%S.%L%z"
pipeline:
  inputs:
    - name: http
      port: 9880
      tls: on
      tls.crt_file: /etc/fluent-bit/cert.pem
      tls.key_file: /etc/fluent-bit/key.pem
      storage.type: filesystem   # the default loses events if Fluent Bit crashes
  filters:
    - name: parser               # otherwise, events get the time of their arrival
      match: writ.SECRET
      parser: writ
      key_name: time
      preserve_key: on
      reserve_data: on
  outputs:
    - name: es
      match: writ.SECRET
      host: elastic.example.org
      tls: on
      index: writ
      id_key: id                 # a repeated event replaces the first
      write_operation: index     # the default retries repeated events forever
      suppress_type_name: on
      retry_limit: no_limits     # the default drops events after one retry
