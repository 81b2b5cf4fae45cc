# Every ban says why. What is not here, `go vet` and review hold.
version: "2"

linters:
  default: none
  enable:
    - bodyclose      # a body left open keeps a connection
    - copyloopvar    # since Go 1.22 such copies are noise
    - depguard
    - durationcheck  # time.Second * time.Second
    - errcheck
    - errorlint      # wrapped errors are compared with errors.Is and errors.As
    - forbidigo
    - gocritic
    - govet
    - ineffassign
    - misspell
    - nilerr         # an error that was seen and not returned
    - nolintlint     # a nolint says which linter and why
    - revive
    - sqlclosecheck
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - wastedassign

  settings:
    depguard:
      rules:
        all:
          deny:
            - pkg: github.com/stretchr/testify
              desc: tests compare with == or go-cmp; an assertion library hides what a test says
            - pkg: io/ioutil
              desc: deprecated since Go 1.16; os and io have it all
            - pkg: github.com/pkg/errors
              desc: errs, errors and %w do it
            - pkg: log$
              desc: log/slog, with the keys of the documents
        config:
          files: ["!**/configs/**"]
          deny:
            - pkg: github.com/spf13/viper
              desc: configuration is one typed tree; only the package that loads it knows viper
        commands:
          files: ["!**/cmd/**"]
          deny:
            - pkg: github.com/spf13/cobra
              desc: a verb is parsed in cmd; what it does lies elsewhere
    errcheck:
      exclude-functions:
        # Closing what was only read, or what another error has already condemned, has nothing left to report.
        - (*os.File).Close
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.PacketConn).Close
        - (io.ReadCloser).Close
        # A printer to a terminal or a buffer has nobody to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - fmt.Fprint(*strings.Builder)
        # It keeps its first error for Flush.
        - (*bufio.Writer).Write
        # It fails on ranges that were never mapped.
        - golang.org/x/sys/unix.Munmap
        # Removing what was scratch is best effort by nature.
        - os.RemoveAll
        - os.Remove
    misspell:
      ignore-rules: [ect, mosquitto] # part of a kernel's field, and a server
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for a condition; a sleep is a guess
        - pattern: ^panic$
          msg: return an error; the trees of a daemon that dies are held until it is back
        - pattern: ^os\.Exit$
          msg: only main ends a program; elsewhere it skips what was deferred
    govet:
      enable-all: true
      disable:
        - fieldalignment # the order of fields is for readers
        - shadow         # err in an if is idiom
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: exported
          # A type's comment says what its values are; what a value's name leaves open stands beside it.
          arguments: [disableStutteringCheck, disableChecksOnConstants]
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
        - name: var-naming
          arguments: [[], [], [{skip-package-name-checks: true}]]
    staticcheck:
      # Package comments and names are revive's and the layout test's; which of De Morgan's two forms reads better, the condition decides.
      checks: [all, -ST1000, -ST1003, -QF1001, -QF1008]

  exclusions:
    presets: [std-error-handling]
    rules:
      # Programs end, and tests are programs that play others; the test bed polls through one helper, victims pace themselves with sleep: it is their work.
      - path: (cmd/|/main\.go|testenv/|_test\.go)
        text: only main ends a program
      - path: testenv/
        text: (a sleep is a guess|return an error; the trees)
      # Tests need no doc comments, and say t.Fatal where code would return. What a test leaves unlooked at, because it must fail or
      # because what comes of it is asserted next, needs no word at each place.
      - path: _test\.go
        linters: [revive, unparam, errcheck]
      # Both are formats: operators hold X25519 recovery keys, and S2 is a codec of image streams.
      - linters: [staticcheck]
        text: SA1019.*(age\.\w+X25519|s2\.Encode)

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [drover]
