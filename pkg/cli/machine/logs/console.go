package logs

import (
	"bytes"
	"container/list"
	"fmt"
	"io"
	"regexp"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

// Console merges the output of several programs line by line. Each line gets the prefix
// of its program. The console also writes the lines to log files.
type Console struct {
	// mu protects the screen, and logging the logs and OnLine. A blocked screen must not hold up a line that it does not get.
	mu, logging sync.Mutex
	// offering protects offers, which has a func() for each line of Offer that has yet to appear.
	offering sync.Mutex
	offers   list.List
	// open is the output whose incomplete last line is on the screen, such as a prompt.
	open *Output
	// Color tells that the screen supports colours.
	Color bool
}

// Output is one output stream of a program. Write never fails, because a closed
// terminal or a full disk must not stop the program.
type Output struct {
	Console *Console
	Prefix  string
	Style   string
	Screen  io.Writer
	// Log gets the lines of this output without prefix and colours.
	Log io.Writer
	// Merged gets the lines of all outputs of the run with their prefixes, without colours.
	Merged io.Writer
	// OnLine is called with every line, without colours.
	OnLine func(line string)
	// Filter, if not nil, decides whether a line appears on the screen, and its style.
	Filter func(line string) (style string, show bool)
	// Intercept, if not nil, gets every line first, and may print status lines. It can keep the line off the screen, or
	// also away from the logs and OnLine.
	Intercept func(line string) (show, log bool)
	// Raw passes the bytes to the screen at once and unchanged, without prefix and filter. The logs still get lines.
	Raw bool
	// Bare is for a log collector: the screen gets only whole lines, without prefix and colours. With Raw, it gets them unchanged.
	Bare bool
	// Interactive, with Raw, keeps other lines off an incomplete one, such as a prompt, and shows that again when it continues.
	Interactive bool

	mu      sync.Mutex
	partial []byte
	shown   int // bytes of partial that are on the screen
	flush   *time.Timer
}

// drainTimeout is how long a blocked terminal may hold up a run.
const drainTimeout = time.Second

// maxOffers limits the lines of Offer that wait for a blocked terminal.
const maxOffers = 1000

const offersDropped = "Further messages were left out, because the terminal was blocked"

// promptDelay is how long an incomplete line waits for its end before it is shown.
const promptDelay = 50 * time.Millisecond

// longestLine is the length in bytes at which a line is split.
const longestLine = 1 << 20

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.Interactive:
		o.showInteractive(p)
	case o.Raw && !o.Bare:
		o.showRaw(p)
	}
	o.partial = append(o.partial, p...)
	for {
		end := bytes.IndexByte(o.partial, '\n')
		if end < 0 && len(o.partial) < longestLine {
			break
		}
		if end < 0 {
			o.emit(o.partial, o.partial)
			o.partial = o.partial[:0]
			break
		}
		o.emit(bytes.TrimSuffix(o.partial[:end], []byte("\r")), o.partial[:end+1])
		o.partial = o.partial[end+1:]
	}
	showsPrompts := o.Filter == nil && o.Intercept == nil && !o.Raw && !o.Bare
	if len(o.partial) > o.shown && showsPrompts {
		if o.flush == nil {
			o.flush = time.AfterFunc(promptDelay, o.showPartial)
		}
		o.flush.Reset(promptDelay)
	}
	return len(p), nil
}

func (o *Output) showRaw(p []byte) {
	o.Console.between(func() { _, _ = o.Screen.Write(p) })
}

func (o *Output) showInteractive(p []byte) {
	c := o.Console
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open != o {
		c.breakLine()
		_, _ = o.Screen.Write(o.partial)
	}
	_, _ = o.Screen.Write(p)
	c.open = o
	if bytes.HasSuffix(p, []byte("\n")) {
		c.open = nil
	}
}

// close emits an incomplete last line.
func (o *Output) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.flush != nil {
		o.flush.Stop()
	}
	if len(o.partial) > 0 {
		o.emit(o.partial, o.partial)
		o.partial = nil
	}
}

// emit shows and logs one line. written is the line with its line break, if it has one.
func (o *Output) emit(line, written []byte) {
	if o.Raw && o.Bare && !o.Interactive {
		o.showRaw(written)
	}
	plain := iostreams.Plain(string(line))
	style, show, log := "", true, true
	if o.Intercept != nil {
		show, log = o.Intercept(plain)
	}
	if !log {
		return
	}
	if show && o.Filter != nil {
		style, show = o.Filter(plain)
	}
	c := o.Console
	if show && !o.Raw {
		c.mu.Lock()
		defer c.mu.Unlock() // the logs get the lines in the order of the screen
		switch {
		case c.open == o:
			fmt.Fprintf(o.Screen, "%s\n", line[min(o.shown, len(line)):])
			c.open = nil
		case o.Bare:
			c.breakLine()
			fmt.Fprintf(o.Screen, "%s\n", line)
		default:
			c.breakLine()
			fmt.Fprintf(o.Screen, "%s%s\n", c.paint(o.Style, o.Prefix), c.paint(style, string(line)))
		}
	}
	o.shown = 0
	c.logging.Lock()
	defer c.logging.Unlock()
	fmt.Fprintf(o.Log, "%s\n", plain)
	fmt.Fprintf(o.Merged, "%s%s\n", o.Prefix, plain)
	if o.OnLine != nil {
		o.OnLine(plain)
	}
}

func (o *Output) showPartial() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.partial) <= o.shown {
		return
	}
	c := o.Console
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == o {
		fmt.Fprintf(o.Screen, "%s", o.partial[o.shown:])
	} else {
		c.breakLine()
		fmt.Fprintf(o.Screen, "%s%s", c.paint(o.Style, o.Prefix), o.partial)
		c.open = o
	}
	o.shown = len(o.partial)
}

// level finds the level in a line of the sidecar's log, which is text or JSON.
var level = regexp.MustCompile(`(?:^| )level=(\w+)|"level":"(\w+)"`)

// HideAll is a filter for output that goes only to files.
func HideAll(string) (style string, show bool) { return "", false }

// OnlyWarnings is a filter for the sidecar's log. It hides the levels debug and info, and
// colours the others. Lines without a level, such as those of a crash, are shown.
func OnlyWarnings(line string) (style string, show bool) {
	found := level.FindStringSubmatch(line)
	if found == nil {
		return "", true
	}
	switch found[1] + found[2] {
	case "debug", "info":
		return "", false
	case "warning":
		return "33", true // yellow
	}
	return "31", true // red
}

func (c *Console) paint(style, text string) string {
	if c.Color && style != "" {
		return "\x1b[" + style + "m" + text + "\x1b[0m"
	}
	return text
}

// breakLine ends the incomplete line on the screen, so that another line can follow. The
// incomplete line is shown again from its beginning when it continues.
func (c *Console) breakLine() {
	if c.open != nil {
		fmt.Fprintln(c.open.Screen)
		c.open = nil
	}
}

// Say prints a status line. On a blocked terminal it appears later.
func (c *Console) Say(line func(string, ...any), format string, args ...any) {
	attempt(func() { c.between(func() { line(format, args...) }) })
}

// Offer is Say for a line that nobody waits for. Behind an earlier such line, it joins a queue and returns at once. If
// that queue is full, a notice takes the place of the further lines.
func (c *Console) Offer(line func(string, ...any), format string, args ...any) {
	c.offering.Lock()
	waiting := c.offers.Len()
	switch {
	case waiting < maxOffers:
		c.offers.PushBack(func() { line(format, args...) })
	case waiting == maxOffers:
		c.offers.PushBack(func() { line("%s", offersDropped) })
	}
	c.offering.Unlock()
	if waiting == 0 {
		attempt(c.showOffers)
	}
}

// showOffers empties the queue. A line stays there until it has appeared, so only one call runs at a time.
func (c *Console) showOffers() {
	c.offering.Lock()
	defer c.offering.Unlock()
	for first := c.offers.Front(); first != nil; first = c.offers.Front() {
		show, _ := first.Value.(func())
		c.offering.Unlock()
		c.between(show)
		c.offering.Lock()
		c.offers.Remove(first)
	}
}

// attempt waits until show returns, but not longer than drainTimeout. A terminal can be blocked, for
// example by Ctrl-S, and the apps must start and end all the same.
func attempt(show func()) {
	done := make(chan struct{})
	go func() {
		show()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(drainTimeout):
	}
}

// CloseOutputs shows the incomplete last lines.
func CloseOutputs(all []*Output) {
	attempt(func() {
		for _, o := range all {
			o.close()
		}
	})
}

// between calls show, which prints its own lines, when no line is incomplete.
func (c *Console) between(show func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.breakLine()
	show()
}
