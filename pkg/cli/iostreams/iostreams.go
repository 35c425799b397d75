// Package iostreams has the input and output streams of a command, and knows whether
// they are terminals and support colours. Tests use buffers instead.
package iostreams

import (
	"io"
	"os"
	"runtime"

	"github.com/mattn/go-isatty"
)

// IOStreams are the streams of one command. Create them with System or Test.
type IOStreams struct {
	In     io.Reader
	Out    io.Writer
	ErrOut io.Writer

	lookupEnv func(string) (string, bool)
	goos      string
	inTTY     bool
	outTTY    bool
	errTTY    bool
	// outEscapes tells that a Windows console supports colours.
	outEscapes bool
}

// System returns the streams of a process. lookupEnv reads its environment. On Windows
// it enables colours in the console, if the console supports them.
func System(in, out, errOut *os.File, lookupEnv func(string) (string, bool)) *IOStreams {
	enableEscapes(errOut)
	return &IOStreams{
		In:        in,
		Out:       out,
		ErrOut:    errOut,
		lookupEnv: lookupEnv,
		goos:      runtime.GOOS,
		inTTY:     isTerminal(in),
		outTTY:    isTerminal(out),
		errTTY:    isTerminal(errOut),

		outEscapes: enableEscapes(out),
	}
}

func isTerminal(f *os.File) bool {
	return isatty.IsTerminal(f.Fd()) || isatty.IsCygwinTerminal(f.Fd())
}

// IsStdinTTY reports whether In is a terminal.
func (s *IOStreams) IsStdinTTY() bool { return s.inTTY }

// IsStdoutTTY reports whether Out is a terminal.
func (s *IOStreams) IsStdoutTTY() bool { return s.outTTY }

// IsStderrTTY reports whether ErrOut is a terminal.
func (s *IOStreams) IsStderrTTY() bool { return s.errTTY }

// ColorEnabled reports whether Out supports colours.
func (s *IOStreams) ColorEnabled() bool { return s.outTTY && s.wantsColor(s.outEscapes) }

// CanAnimate reports whether Out can show a spinner.
func (s *IOStreams) CanAnimate() bool { return s.outTTY && s.env("TERM") != "dumb" }

// SymbolsEnabled reports whether status lines begin with a symbol. On Windows they do
// not: older consoles cannot show the symbols, and existing scripts expect none.
func (s *IOStreams) SymbolsEnabled() bool { return s.goos != "windows" }

func (s *IOStreams) wantsColor(escapes bool) bool {
	// See https://no-color.org.
	if s.env("NO_COLOR") != "" || s.env("TERM") == "dumb" {
		return false
	}
	// The terminals of Cygwin and Git for Windows set TERM. Windows consoles do not.
	return s.goos != "windows" || escapes || s.env("TERM") != ""
}

func (s *IOStreams) env(name string) string {
	v, _ := s.lookupEnv(name)
	return v
}
