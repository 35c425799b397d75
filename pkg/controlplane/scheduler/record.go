package scheduler

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// A stored value is a zero byte, the format's version, the progress, after a failed attempt the time of the retry,
// and the definition. No protobuf message begins with a zero byte, so a value of Dapr's scheduler is never taken for
// ours. Numbers are varints, and strings are length-prefixed. The definition stays encoded in memory, where it needs a
// fraction of the room of a protobuf message and has no pointers for the garbage collector.
const formatVersion = 1

var (
	errNewerFormat = errors.New("a newer version of the scheduler has stored it; run that version")
	errUnreadable  = errors.New("it is damaged, or another program has stored it")
)

// An instant is a time in microseconds since 1970, or 0 for none. Nanoseconds would end in the year 2262.
type instant int64

// lastInstant ends the year 9999. JSON has no later time, and .NET's largest one rounds up to the next instant.
const lastInstant instant = 253402300800e6 - 1

// instantOf rounds up, so that nothing fires early.
func instantOf(t time.Time) instant {
	if t.IsZero() {
		return 0
	}
	return instant(max(t.Add(time.Microsecond-1).UnixMicro(), 1))
}

func (i instant) time() time.Time {
	if i == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(min(i, lastInstant))).UTC()
}

// progress is the part of a job that changes when it fires.
type progress struct {
	planned  instant // of the next firing
	last     instant // the planned time of the last firing that is done
	count    uint32  // of the firings that are done
	attempts uint32  // failures of the next firing
}

const forever = -1

// definition is the part of a job that never changes.
type definition struct {
	begin, expiry  instant
	repeats        uint32
	retries        int64 // or forever
	retryInterval  int64 // in microseconds
	collapse       bool
	bytesValue     bool   // the data has the type of all reminders' data, whose long name is left out of job
	appID          string // the app that has registered the job
	concurrencyKey string
	schedule       string
	job            string // the message Job without its schedule
	// workflow is what the job starts, or empty. It is stored last, and only if there is one. A release that does not know
	// it then keeps the job as unreadable, and does not call the app for it.
	workflow string
}

const (
	collapseFlag = 1 << iota
	bytesValueFlag
)

// due returns when the scheduler must look at a job whose next firing has not been tried.
func (d definition) due(planned instant) instant {
	if d.expired(planned) {
		return d.expiry
	}
	return planned
}

func (d definition) expired(at instant) bool { return d.expiry != 0 && at >= d.expiry }

func (d definition) appendTo(b []byte) []byte {
	var flags int64
	if d.collapse {
		flags |= collapseFlag
	}
	if d.bytesValue {
		flags |= bytesValueFlag
	}
	b = appendNumbers(b, flags, int64(d.begin), int64(d.expiry), int64(d.repeats), d.retries, d.retryInterval)
	for _, text := range [...]string{d.appID, d.concurrencyKey, d.schedule, d.job} {
		b = append(appendNumbers(b, int64(len(text))), text...)
	}
	if d.workflow != "" {
		b = append(appendNumbers(b, int64(len(d.workflow))), d.workflow...)
	}
	return b
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeDefinition copies nothing.
func decodeDefinition(encoded string) (d definition, ok bool) {
	r := reader{rest: encoded}
	flags := r.number()
	d = definition{
		collapse: flags&collapseFlag != 0, bytesValue: flags&bytesValueFlag != 0,
		begin: instant(r.number()), expiry: instant(r.number()), repeats: uint32(r.number()),
		retries: r.number(), retryInterval: r.number(),
		appID: r.text(), concurrencyKey: r.text(), schedule: r.text(), job: r.text(),
	}
	if r.rest != "" {
		d.workflow = r.text()
		r.failed = r.failed || d.workflow == ""
	}
	return d, !r.failed && r.rest == ""
}

func (e *entry) encode() []byte {
	b := append(make([]byte, 0, 32+len(e.encoded)), 0, formatVersion)
	b = appendNumbers(b, int64(e.planned), int64(e.last), int64(e.count), int64(e.attempts))
	if e.attempts > 0 {
		b = appendNumbers(b, int64(e.due))
	}
	return append(b, e.encoded...)
}

func decodeEntry(key, value []byte) (*entry, error) {
	const header, longestProgress = 2, 5 * binary.MaxVarintLen64
	if len(value) < header || value[0] != 0 || value[1] == 0 {
		return nil, errUnreadable
	}
	if value[1] > formatVersion {
		return nil, fmt.Errorf("it has format %d: %w", value[1], errNewerFormat)
	}
	value = value[header:]
	start := string(value[:min(len(value), longestProgress)])
	r := reader{rest: start}
	p := progress{planned: instant(r.number()), last: instant(r.number()), count: uint32(r.number()), attempts: uint32(r.number())}
	var retry instant
	if p.attempts > 0 {
		retry = instant(r.number())
	}
	e, ok := newEntry(key, value[len(start)-len(r.rest):], p)
	if r.failed || !ok {
		return nil, errUnreadable
	}
	e.due = max(e.due, retry)
	return e, nil
}

type reader struct {
	rest   string
	failed bool
}

func (r *reader) number() int64 {
	value, n := binary.Varint([]byte(r.rest[:min(len(r.rest), binary.MaxVarintLen64)]))
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.rest = r.rest[n:]
	return value
}

func (r *reader) text() string {
	n := r.number()
	if n < 0 || n > int64(len(r.rest)) {
		r.failed = true
		return ""
	}
	text := r.rest[:n]
	r.rest = r.rest[n:]
	return text
}
