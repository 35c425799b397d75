package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

const (
	errorsPage = "docs/reference/errors.md"
	// errorsSource has sections that begin with "# Title". Each further line is "CODE | statuses | reasons | meaning".
	// The statuses are only those that the source computes, as in "409 Aborted, 400 InvalidArgument".
	errorsSource = "docs/gen/errors.txt"
)

const errorsIntro = `<!-- Written by "make docs" from the codes in pkg and their meanings in docs/gen/errors.txt: change those. -->

# Error codes

Over HTTP, the body of an error is JSON with the code in ` + "`errorCode`" + `, a ` + "`message`" + `, and sometimes ` + "`details`" + `. Over gRPC, the
code is the reason of the status's ` + "`ErrorInfo`" + `, unless the error has one of the reasons in the tables. Branch on codes and
statuses: messages are for people, and can change.

Each status is a pair of the HTTP status and the gRPC code. A state store can choose other statuses for its own errors.
After a timeout, gRPC clients get DeadlineExceeded in place of Internal.
A wrong API token gets 401 or ` + "`Unauthenticated`" + `, without a code. [Troubleshooting](../guide/troubleshooting.md) explains common messages.
`

// errorCodes writes the reference. It fails if a code has no meaning or no status, or if a meaning has no code.
func errorCodes(root fs.FS) ([]byte, error) {
	uses, err := scanErrors(root)
	if err != nil {
		return nil, err
	}
	text, err := fs.ReadFile(root, errorsSource)
	if err != nil {
		return nil, err
	}
	var mistakes []error
	b := bytes.NewBufferString(errorsIntro)
	left := maps.Clone(uses)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if title, ok := strings.CutPrefix(line, "# "); ok {
			fmt.Fprintf(b, "\n## %s\n\n| code | statuses | meaning |\n|---|---|---|\n", title)
		} else if line != "" {
			mistakes = append(mistakes, writeErrorCode(b, line, uses, left))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		mistakes = append(mistakes, fmt.Errorf("%s has the error code or reason %s: add it to %s", left[name].file, name, errorsSource))
	}
	return b.Bytes(), errors.Join(mistakes...)
}

// writeErrorCode writes the row for a line of errorsSource, and deletes its names from left.
func writeErrorCode(b *bytes.Buffer, line string, uses, left map[string]*codeUse) error {
	fields := strings.SplitN(line, "|", 4)
	if len(fields) < 4 || strings.TrimSpace(fields[3]) == "" {
		return fmt.Errorf(`%s: %q must be "CODE | statuses | reasons | meaning"`, errorsSource, line)
	}
	name, reasons, meaning := strings.TrimSpace(fields[0]), strings.Fields(fields[2]), strings.TrimSpace(fields[3])
	for _, n := range append([]string{name}, reasons...) {
		if uses[n] == nil {
			return fmt.Errorf("%s has %s, but the source does not: remove it", errorsSource, n)
		}
		delete(left, n)
	}
	statuses := strings.FieldsFunc(fields[1], func(r rune) bool { return r == ',' })
	for i := range statuses {
		statuses[i] = strings.TrimSpace(statuses[i])
	}
	for _, pair := range uses[name].statuses {
		statuses = append(statuses, statusNumber(pair.http)+" "+pair.grpc)
	}
	slices.Sort(statuses)
	statuses = slices.DeleteFunc(slices.Compact(statuses), func(s string) bool { return s == "" })
	if len(statuses) == 0 {
		return fmt.Errorf("%s computes the statuses of %s: add them to %s", uses[name].file, name, errorsSource)
	}
	if len(reasons) > 0 {
		meaning += " Reason: `" + strings.Join(reasons, "`, `") + "`."
	}
	fmt.Fprintf(b, "| `%s` | %s | %s |\n", name, strings.Join(statuses, ", "), escape(meaning))
	return nil
}

// statusNumber returns the number for a name in net/http, such as 404 for NotFound. It keeps a name that it does not know.
func statusNumber(name string) string {
	for number := 100; number < 600; number++ {
		if strings.ReplaceAll(http.StatusText(number), " ", "") == name {
			return strconv.Itoa(number)
		}
	}
	return name
}
