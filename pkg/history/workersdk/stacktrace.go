package workersdk

import (
	"regexp"
	"strconv"
	"strings"
)

// This file finds the user's own line in a stack trace of Python, JavaScript, Go, Java or .NET.

// Frame is a line of source code in a stack trace.
type Frame struct {
	// File is the path that the trace has. Java gives only the name of the file.
	File string
	// Line starts at 1.
	Line int
	// Function is "" for an anonymous function.
	Function string
}

// String returns a text such as "/shop/app.py:12 in checkout".
func (f Frame) String() string {
	text := f.File + ":" + strconv.Itoa(f.Line)
	if f.Function != "" {
		text += " in " + f.Function
	}
	return text
}

// longestLine is the length in bytes above which a line counts as a part of the error's message.
const longestLine = 2000

// format describes the frames of one language.
type format struct {
	// frame matches a line without its indentation. It has the groups file, line and function.
	frame *regexp.Regexp
	// library matches the lines that belong to a dependency or to the language's runtime.
	library *regexp.Regexp
	// outermostFirst says that the line which has raised the error is the last one.
	outermostFirst bool
}

var formats = []format{
	{ // Python
		frame:          regexp.MustCompile(`^(?:\| +)?File "(?P<file>.+)", line (?P<line>\d+)(?:, in (?P<function>.+))?$`),
		library:        regexp.MustCompile(`"<|/(site|dist)-packages/|/lib(64)?/python\d|(?i:python)[^/]*/Lib/|/_?durabletask/|/dapr/(ext|clients|actor|aio)/`),
		outermostFirst: true,
	},
	{ // .NET
		frame:   regexp.MustCompile(`^at (?P<function>[^(]+)\(.*\) in (?P<file>.+):line (?P<line>\d+)$`),
		library: regexp.MustCompile(`^at (System|Microsoft|Dapr|DurableTask|Grpc|Google|Newtonsoft)\.`),
	},
	{ // Java
		frame:   regexp.MustCompile(`^(?:at )?(?:\S*/)?(?P<function>[^\s(/]+)\((?P<file>[^\s():]+):(?P<line>\d+)\)`),
		library: regexp.MustCompile(`^(at )?(\S*/)?(javax?|jakarta|jdk|sun|kotlin|reactor|io\.(grpc|netty|dapr\.(durabletask|workflows|client|actors|exceptions|internal|spring|serializer|utils))|com\.(sun|google|fasterxml|microsoft)|org\.(springframework|apache))\.`),
	},
	{ // JavaScript
		frame:   regexp.MustCompile(`^at (?:async )?(?:(?P<function>[^(/\\]+) \()?(?:file://)?(?P<file>.+):(?P<line>\d+):\d+\)?$`),
		library: regexp.MustCompile(`/node_modules/|[ (]node:|<anonymous>:`),
	},
	{ // Go, after the two lines of a frame were joined.
		frame:   regexp.MustCompile(`^(?P<function>\S+?)(?:\([^()]*\))?\t(?P<file>.+\.go):(?P<line>\d+)(?: \+0x.*)?$`),
		library: regexp.MustCompile(`@v\d|/vendor/|^(panic\(|(runtime|reflect|internal|sync|net|encoding|database|strings|strconv|slices|sort|time|testing)[./])`),
	},
}

// OwnFrame returns the innermost frame that belongs to neither a dependency nor the language's runtime. Of a chain of errors,
// it takes the first that the trace shows with such a frame, and in Python the last. It reports false if there is none.
func OwnFrame(stack string) (own Frame, found bool) {
	previous := ""
	for line := range strings.Lines(stack) {
		if len(line) > longestLine {
			continue
		}
		line = strings.TrimSpace(line)
		text := line
		if strings.Contains(line, ".go:") {
			text = previous + "\t" + line
		}
		previous = line
		for _, f := range formats {
			frame, ok := f.parseOwn(text)
			if !ok {
				continue
			}
			if !f.outermostFirst {
				return frame, true
			}
			own, found = frame, true
		}
	}
	return own, found
}

// parseOwn returns the frame in a line, unless that belongs to a library.
func (f format) parseOwn(line string) (Frame, bool) {
	match := f.frame.FindStringSubmatch(line)
	if match == nil || f.library.MatchString(strings.ReplaceAll(line, `\`, "/")) {
		return Frame{}, false
	}
	group := func(name string) string { return match[f.frame.SubexpIndex(name)] }
	number, err := strconv.Atoi(group("line"))
	return Frame{File: group("file"), Line: number, Function: group("function")}, err == nil && number > 0
}
