package service

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/telemetry/logoutput"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// UsageError reports an invalid command line. The process exits with code 2.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

// Usagef returns a *UsageError. The message names the flag, its value and the fix.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// ExitCode returns 0 for no error, 2 for a *UsageError and 1 for any other error.
func ExitCode(err error) int {
	var usage *UsageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage):
		return 2
	}
	return 1
}

// Port adds a flag for a TCP port, 0 to 65535. The system chooses a free port
// for 0.
func Port(fs *pflag.FlagSet, name string, value int, usage string) *int {
	p := port(value)
	fs.Var(&p, name, usage)
	return (*int)(&p)
}

type port int

func (p *port) String() string { return strconv.Itoa(int(*p)) }
func (*port) Type() string     { return "port" }

func (p *port) Set(s string) error {
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > 65535 {
		return errors.New("must be a port number from 0 to 65535")
	}
	*p = port(n)
	return nil
}

// flags are the flags that every service has.
type flags struct {
	level            slog.Level
	logAsJSON        bool
	logs             logoutput.Flags
	enableMetrics    bool
	metricsPort      int
	metricsPortGiven bool
	metricsAddress   string
	healthzPort      int
	healthzAddress   string
	warnings         []string
}

// responseError carries the text that --help, --version or --build-info print.
type responseError struct{ text string }

func (*responseError) Error() string { return "print a text and exit" }

func parse(o Options, define func(*pflag.FlagSet) Body) (*flags, Body, error) {
	c := &flags{}
	fs := pflag.NewFlagSet(o.Name, pflag.ContinueOnError)
	fs.Usage = func() {} // Run prints the help
	logLevel := fs.String("log-level", "info", "debug, info, warn, error or fatal")
	fs.BoolVar(&c.logAsJSON, "log-as-json", false, "write logs as JSON")
	c.logs.Define(fs)
	fs.BoolVar(&c.enableMetrics, "enable-metrics", true, "serve Prometheus metrics")
	metricsPort := Port(fs, "metrics-port", 9090, "port of the metrics server")
	fs.StringVar(&c.metricsAddress, "metrics-listen-address", "0.0.0.0", "address of the metrics server")
	healthzPort := Port(fs, "healthz-port", 8080, "port of the healthz server")
	fs.StringVar(&c.healthzAddress, "healthz-listen-address", "", "address of the healthz server (default: all addresses)")
	printVersion := fs.Bool("version", false, "print the version")
	buildInfo := fs.Bool("build-info", false, "print the version and the commit")
	body := define(fs)
	for _, name := range o.NotAvailable {
		fs.Lookup(name).Usage = "no effect: the feature is not available yet"
	}

	ignored, err := spelling.ParseFlags(fs, o.Args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		about := o.About
		if about == "" {
			about = fmt.Sprintf("%s is a service of the control plane.", o.Name)
		}
		return nil, nil, &responseError{fmt.Sprintf("%s\n\nUsage:\n  %s [flags]\n\nFlags:\n%s", about, o.Name, fs.FlagUsages())}
	case err != nil:
		return nil, nil, usage(fs, err)
	case *printVersion:
		return nil, nil, &responseError{version.Version() + "\n"}
	case *buildInfo:
		return nil, nil, &responseError{fmt.Sprintf("Version: %s\nGit Commit: %s\nGit Version: %s\n", version.Version(), version.Commit(), version.GitVersion())}
	}

	c.metricsPort, c.metricsPortGiven, c.healthzPort = *metricsPort, fs.Changed("metrics-port"), *healthzPort
	c.warnings = slices.Concat(ignored, c.logs.Warnings())
	for _, name := range o.NotAvailable {
		if f := fs.Lookup(name); f.Changed && f.Value.String() != f.DefValue {
			c.warnings = append(c.warnings, fmt.Sprintf("flag --%s has no effect: the feature is not available yet", name))
		}
	}
	if c.level, err = telemetry.ParseLevel(*logLevel); err != nil {
		return nil, nil, Usagef("--log-level: %v", err)
	}
	return c, body, nil
}

func usage(fs *pflag.FlagSet, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		var names []string
		fs.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		name := strings.TrimLeft(unknown.GetSpecifiedName(), "-")
		if n := nearest.Name(name, names); n != "" {
			return Usagef("unknown flag --%s; did you mean --%s?", name, n)
		}
		return Usagef("unknown flag --%s; run %s --help for the flags", name, fs.Name())
	}
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		return Usagef("--%s %q: %v", invalid.GetFlag().Name, invalid.GetValue(), errors.Unwrap(invalid))
	}
	return Usagef("%v", err)
}
