# The linters for "make lint". test/house checks more rules.
version: "2"

run:
  timeout: 3h # .ci/run gives the linters only the CPU time that the tests leave
  build-tags: [grpcnotrace, disable_grpc_modules, kubernetes, release, emulated, site]
  modules-download-mode: readonly

linters:
  default: none
  enable:
    # mistakes
    - bidichk
    - bodyclose
    - containedctx
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - fatcontext
    - gocheckcompilerdirectives
    - gosec
    - govet
    - ineffassign
    - makezero
    - nilerr
    - nilnesserr
    - reassign
    - rowserrcheck
    - sqlclosecheck
    - staticcheck
    - testifylint
    - unused
    - wastedassign
    # boundaries
    - depguard
    - forbidigo
    - gomoddirectives
    # style
    - gocyclo
    - intrange
    - mirror
    - misspell
    - nakedret
    - nolintlint
    - predeclared
    - revive
    - sloglint
    - thelper
    - unconvert
    - unparam
    - usestdlibvars
    - usetesting
    - whitespace

  settings:
    depguard:
      rules:
        protocol:
          list-mode: lax
          allow:
            - github.com/dapr/dapr/pkg/proto
          deny:
            - pkg: github.com/dapr/dapr
              desc: import only pkg/proto
        project:
          list-mode: lax
          files: ["$all", "!$test", "!**/*test/*.go", "!**/test/helpers/rig/*.go", "!**/test/helpers/programs/syncs.go"]
          deny:
            - pkg: log$
              desc: use a *slog.Logger that the caller passes
            - pkg: io/ioutil
              desc: use io and os
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w
            - pkg: golang.org/x/exp
              desc: use the standard library
            - pkg: github.com/stretchr/testify
              desc: use it only in tests
    errcheck:
      exclude-functions:
        - (*os.File).Close
        - (io.Closer).Close
        - (io.ReadCloser).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*net/http.Server).Close
        - (*database/sql.DB).Close
        - (*database/sql.Rows).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: return an error; only main may end the process
        - pattern: ^(fmt\.Print(|f|ln)|print|println)$
          msg: write to a stream that the caller passes
        - pattern: ^os\.(Stdin|Stdout|Stderr)$
          msg: take the stream as an argument
        - pattern: ^os\.(Getenv|LookupEnv|Setenv|Unsetenv|ExpandEnv|Chdir)$
          msg: take the environment or the directory as an argument
        - pattern: ^os\.Rename$
          msg: use atomicfile.Rename, which waits for virus scanners on Windows
        - pattern: ^http\.(DefaultClient|DefaultServeMux|DefaultTransport|Get|Head|Post|PostForm|Handle|HandleFunc|ListenAndServe)$
          msg: use a client, mux or server of your own
        - pattern: ^signal\.(Notify|NotifyContext|Ignore)$
          msg: use a context or pkg/system/signals
    gocyclo:
      min-complexity: 25
    gosec:
      includes: [G103, G106, G108, G109, G110, G111, G112, G114, G201, G202, G303, G305, G401, G402, G403, G501, G502, G503, G506, G601, G602]
    misspell:
      mode: restricted
    nakedret:
      max-func-lines: 20
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
        - name: var-naming
          arguments:
            - []
            - []
            - [{skip-package-name-checks: true}]
    sloglint:
      no-global: all
      no-mixed-args: true
    staticcheck:
      # test/house and revive check some of these rules.
      checks: [all, -ST1000, -ST1003, -ST1005, -ST1016, -QF1001, -QF1008]
    testifylint:
      disable: [require-error, go-require]
    unparam:
      check-exported: false
    usetesting:
      context-background: true
      os-temp-dir: true

  exclusions:
    generated: strict
    presets: [common-false-positives, std-error-handling]
    warn-unused: false
    rules:
      # The rules of forbidigo do not apply to main packages.
      - path: ^(cmd/[^/]+|embed/pack(chart|image|licenses)?|docs/(gen|man)|test/(bench|check|cluster|e2e|kubernetes/(probe|fakescheduler)|platforms|sdks/orders)(/.*)?)/[^/]+\.go$
        linters: [forbidigo]
      - path: ^test/
        linters: [depguard]
        text: import 'log'
      - path: ^test/
        linters: [gosec]
      - path: ^pkg/system/signals/
        linters: [forbidigo]
      # Samples are as short as a user would write them.
      - path: ^samples/
        linters: [depguard, forbidigo, gosec]
      - path: _test\.go$
        linters: [bodyclose, errcheck, forbidigo, gosec, gocyclo, unparam, usestdlibvars]
      # The first version of the conversation API has to work as long as apps use it.
      - linters: [staticcheck]
        text: Conversation(Input|Request|Response|Result) is deprecated
      # Their function literals are the bodies of tests.
      - path: (workflow/(engine|activity)/[^/]+|scheduler/demand|scheduler/pgstore/[^/]+|storemove/(loss|sign)|workload/workload)_test\.go$
        linters: [thelper]
      # Their functions are the bodies of tests, and the faults that those cause.
      - path: ^test/(brokers|components)/.*recovery_test\.go$
        linters: [thelper]
      # Their methods are the bodies of tests, which a table lists.
      - path: ^test/(clock/|brokers/(outage|raced/(login|rabbitmq_.+))_test\.go$|placement/turns_test\.go$|stores/(postgresql|upkeep)_test\.go$)
        linters: [thelper]
      # These packages contain tests that other packages call.
      - path: test(/kubernetes)?/[^/]+\.go$
        linters: [thelper]
      - path: _test\.go$
        linters: [revive]
        text: "exported|unused-parameter"

formatters:
  enable: [gci, gofmt, goimports]
  settings:
    gci:
      sections: [standard, default, localmodule]
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
