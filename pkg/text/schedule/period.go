package schedule

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// MaxLength is the limit for the text of a time, period or schedule, in bytes.
const MaxLength = 1024

// lastYear is the last one that RFC 3339 can express.
const lastYear = 9999

var errTooLong = fmt.Errorf("the text has more than %d bytes", MaxLength)

// A Period is the distance between two firings of a reminder or timer. The zero Period means one firing.
type Period struct {
	Years, Months, Days int
	Duration            time.Duration
	// Repeats is the number of firings, or 0 for no limit.
	Repeats uint32
}

// ParsePeriod reads a Go or ISO 8601 duration. A number of firings (R5/PT10S) or "@every" may come first. R/ and a
// number below 1 set no limit. An empty text, a negative duration and a number without a duration have no length.
func ParsePeriod(text string) (Period, error) {
	if len(text) > MaxLength {
		return Period{}, errTooLong
	}
	length, repeats := cmp.Or(strings.TrimPrefix(text, every), text), int64(0)
	if strings.HasPrefix(text, "R") {
		var number string
		var err error
		number, length, _ = strings.Cut(text[1:], "/")
		if repeats, err = strconv.ParseInt(cmp.Or(number, "0"), 10, 64); err != nil || repeats > math.MaxUint32 || text == "R" {
			return Period{}, fmt.Errorf("%q needs a number of firings up to %d and a duration; write it like R5/PT90S", text, uint32(math.MaxUint32))
		}
	}
	p, err := parseLength(cmp.Or(length, "0s"))
	if err != nil || p.isNegative() { // .NET's Timeout.InfiniteTimeSpan is -1ms
		return Period{}, err
	}
	p.Repeats = uint32(max(repeats, 0))
	return p, nil
}

// IsZero reports whether p has no length.
func (p Period) IsZero() bool { return !p.usesCalendar() && p.Duration == 0 }

func (p Period) usesCalendar() bool { return p.Years != 0 || p.Months != 0 || p.Days != 0 }

func (p Period) after(t time.Time) time.Time {
	if p.usesCalendar() {
		t = t.UTC().AddDate(p.Years, p.Months, p.Days)
	}
	return t.Add(p.Duration)
}

// ParseTime reads a point in time: RFC 3339, or a Go or ISO 8601 duration that counts from the given time.
// Days, months and years are counted in UTC. A time up to the start of 1970 stands for the given one.
func ParseTime(text string, from time.Time) (time.Time, error) {
	if len(text) > MaxLength {
		return time.Time{}, errTooLong
	}
	var t time.Time
	if p, err := parseLength(text); err == nil {
		t = p.after(from)
	} else if t, err = time.Parse(time.RFC3339Nano, text); err != nil {
		return time.Time{}, fmt.Errorf("%q is neither a time nor a duration; write it like 2030-01-31T09:00:00Z, 1m30s or PT90S", text)
	}
	if t.UTC().Year() > lastYear {
		return time.Time{}, fmt.Errorf("%q is after the year %d", text, lastYear)
	}
	if t.Unix() < 1 {
		return from, nil // SDKs send their zero time for "at once"; a schedule must not catch up on the years since then
	}
	return t, nil
}
