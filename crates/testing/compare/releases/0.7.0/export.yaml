quorate-prefix: config/
quorate-keys:
  "": "the prefix itself"
  a/b: nested
  binary: !!binary AP+JUE5H
  boolean: "on"
  document: '{"a": [1, null]} # text'
  empty: ""
  größe: "日本語\u2028"
  lines: "  one\r\ntwo\t\n\n"
  marker: !!binary ISFiaW5hcnkgQUFBQQ==
  number: "010"
  quorate-end: "true"
  !!binary /w==: "binary key"
quorate-end: true
