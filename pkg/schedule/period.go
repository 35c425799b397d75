package schedule

import (
	"errors"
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

// ParsePeriod reads a Go duration, an ISO 8601 duration with an optional number of repetitions (R5/PT10S),
// or "@every" with a Go duration. An empty text is the zero Period.
func ParsePeriod(text string) (Period, error) {
	switch {
	case text == "":
		return Period{}, nil
	case len(text) > MaxLength:
		return Period{}, errTooLong
	case text[0] == 'P' || text[0] == 'R':
		return parseRepetition(text)
	}
	d, err := time.ParseDuration(strings.TrimPrefix(text, every))
	if err != nil {
		return Period{}, fmt.Errorf("%q is not a duration; write it like 1m30s, PT90S or R5/PT90S", text)
	}
	if d < 0 {
		return Period{}, fmt.Errorf("%q is negative; leave the period out for a single firing", text)
	}
	return Period{Duration: d}, nil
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
// Days, months and years are those of UTC. A time up to the start of 1970 stands for the given one.
func ParseTime(text string, from time.Time) (time.Time, error) {
	if len(text) > MaxLength {
		return time.Time{}, errTooLong
	}
	var t time.Time
	if strings.HasPrefix(text, "P") {
		p, err := parseISO(text)
		if err != nil {
			return time.Time{}, err
		}
		t = p.after(from)
	} else if d, err := time.ParseDuration(text); err == nil {
		t = from.Add(d)
	} else if t, err = time.Parse(time.RFC3339Nano, text); err != nil {
		return time.Time{}, fmt.Errorf("%q is neither a time nor a duration; write it like 2030-01-31T09:00:00Z, 1m30s or PT90S", text)
	} else if t.Unix() < 1 {
		t = from // SDKs send their zero time for "at once"; a schedule must not catch up on the years since then
	}
	if t.UTC().Year() > lastYear {
		return time.Time{}, fmt.Errorf("%q is after the year %d", text, lastYear)
	}
	return t, nil
}

func parseRepetition(text string) (Period, error) {
	rest, repeated := strings.CutPrefix(text, "R")
	if !repeated {
		return parseISO(text)
	}
	number, duration, found := strings.Cut(rest, "/")
	repeats, err := strconv.ParseUint(number, 10, 32)
	if err != nil || repeats == 0 || !found {
		return Period{}, fmt.Errorf("%q needs a number of firings from 1 to %d and a duration; write it like R5/PT90S", text, uint32(math.MaxUint32))
	}
	p, err := parseISO(duration)
	p.Repeats = uint32(repeats)
	return p, err
}

// parseISO does not use the parser of dapr/kit, which reads "Pfoo" as zero and lets numbers overflow.
func parseISO(text string) (Period, error) {
	rest, ok := strings.CutPrefix(text, "P")
	datePart, timePart, _ := strings.Cut(rest, "T")
	date, dateErr := numbersWithUnits(datePart, "YMWD")
	clock, timeErr := numbersWithUnits(timePart, "HMS")
	if !ok || dateErr != nil || timeErr != nil || rest == "" {
		return Period{}, fmt.Errorf("%q is not an ISO 8601 duration of whole numbers; write it like PT90S or P1DT12H", text)
	}
	seconds := clock[0]*3600 + clock[1]*60 + clock[2]
	days := date[2]*7 + date[3]
	if seconds > int64(math.MaxInt64/time.Second) || date[0]+date[1]/12+days/365 > lastYear {
		return Period{}, fmt.Errorf("the duration %q is too long", text)
	}
	return Period{Years: int(date[0]), Months: int(date[1]), Days: int(days), Duration: time.Duration(seconds) * time.Second}, nil
}

// numbersWithUnits returns the number before each of the units. They are optional, but must keep their order.
func numbersWithUnits(text, units string) (numbers [4]int64, err error) {
	for i := range len(units) {
		digits, rest, found := strings.Cut(text, units[i:i+1])
		if !found {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 40)
		if err != nil {
			return numbers, err
		}
		numbers[i], text = int64(n), rest
	}
	if text != "" {
		return numbers, errors.New("unknown unit")
	}
	return numbers, nil
}
