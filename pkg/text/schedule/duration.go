package schedule

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// isoDuration matches the sign, the years, months, weeks and days, and what follows the T. The SDK for JavaScript
// writes it in lower case, and the one for .NET writes a T with nothing after it. The parser of dapr/kit is not
// used, because it reads "Pfoo" as zero and lets numbers overflow.
var isoDuration = regexp.MustCompile(`^([-+]?)p(?:(\d+)y)?(?:(\d+)m)?(?:(\d+)w)?(?:(\d+)d)?(?:t((?:\d+h)?(?:\d+m)?(?:\d+(?:\.\d+)?s)?))?$`)

// withDays matches the sign, the weeks and days, and the rest of a duration such as 1d12h.
var withDays = regexp.MustCompile(`^([-+]?)(\d+w(?:\d+d)?|\d+d)(\d.*)?$`)

const day = 24 * time.Hour

// parseLength is the parser of every duration. It reads those of Go, which may begin with weeks and days, and those of
// ISO 8601. The fields of a negative one are all 0 or less.
func parseLength(text string) (Period, error) {
	if len(text) > MaxLength {
		return Period{}, errTooLong
	}
	if d, err := time.ParseDuration(text); err == nil {
		return Period{Duration: d}, nil
	}
	if d, ok := parseWithDays(text); ok {
		return Period{Duration: d}, nil
	}
	parts := isoDuration.FindStringSubmatch(strings.ToLower(text))
	if parts == nil || len(text) == len(parts[1])+len("P") {
		return Period{}, fmt.Errorf("%q is not a duration of at most 292 years; write it like 1m30s, 7d or P1DT12H", text)
	}
	var date [4]int
	for i, digits := range parts[2:6] {
		n, _ := strconv.ParseUint(digits, 10, 24) // 0 for none, and the largest value after an overflow
		date[i] = int(n)
	}
	clock, err := time.ParseDuration("0s" + parts[6])
	p := Period{Years: date[0], Months: date[1], Days: date[2]*7 + date[3], Duration: clock}
	if err != nil || p.Years+p.Months/12+p.Days/365 > lastYear {
		return Period{}, fmt.Errorf("the duration %q is too long", text)
	}
	if parts[1] == "-" {
		p = Period{Years: -p.Years, Months: -p.Months, Days: -p.Days, Duration: -p.Duration}
	}
	return p, nil
}

func parseWithDays(text string) (_ time.Duration, ok bool) {
	parts := withDays.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	days, daysErr := ParseDuration(parts[1] + "P" + parts[2])
	rest, restErr := time.ParseDuration(parts[1] + "0s" + parts[3])
	return days + rest, daysErr == nil && restErr == nil && rest.Abs() <= math.MaxInt64-days.Abs()
}

// ParseDuration reads every duration that users write: one of Go, which may begin with whole weeks and days, such as
// 30s or 1d12h, or one of ISO 8601 without months and years. A day has 24 hours. The result may be negative.
func ParseDuration(text string) (time.Duration, error) {
	p, err := parseLength(text)
	if err != nil {
		return 0, err
	}
	d, ok := p.fixed()
	if !ok {
		return 0, fmt.Errorf("%q has months or years, or is longer than 292 years; write it in days or hours, like P30D", text)
	}
	return d, nil
}

// fixed returns the length of p, unless that depends on the date or is too long for a time.Duration.
func (p Period) fixed() (time.Duration, bool) {
	room := (math.MaxInt64 - p.Duration.Abs()) / day
	if p.Years != 0 || p.Months != 0 || max(p.Days, -p.Days) > int(room) {
		return 0, false
	}
	return time.Duration(p.Days)*day + p.Duration, true
}

func (p Period) isNegative() bool { return p.Years < 0 || p.Months < 0 || p.Days < 0 || p.Duration < 0 }

// iso writes a length in ISO 8601.
func (p Period) iso() string {
	if p.isNegative() {
		return "-" + Period{Years: -p.Years, Months: -p.Months, Days: -p.Days, Duration: -p.Duration}.iso()
	}
	text := "P"
	for i, n := range []int{p.Years, p.Months, p.Days} {
		if n != 0 {
			text += strconv.Itoa(n) + "YMD"[i:i+1]
		}
	}
	if d := p.Duration; d != 0 {
		fraction := strings.TrimRight(fmt.Sprintf(".%09d", d%time.Second), ".0")
		text += fmt.Sprintf("T%dH%dM%d%sS", d/time.Hour, d%time.Hour/time.Minute, d%time.Minute/time.Second, fraction)
	}
	return text
}

// ForSDKs rewrites a duration in the one form that every SDK and every scheduler reads, such as 1h30m0s0ms. One
// with months or years becomes ISO 8601 in upper case. Any other text stays as it is.
func ForSDKs(text string) string {
	p, err := parseLength(text)
	if err != nil {
		return text
	}
	d, ok := p.fixed()
	if !ok {
		return p.iso()
	}
	if text = ""; d < 0 {
		text, d = "-", d.Abs()
	}
	text += fmt.Sprintf("%dh%dm%ds%dms", d/time.Hour, d%time.Hour/time.Minute, d%time.Minute/time.Second, d%time.Second/time.Millisecond)
	if micros := d % time.Millisecond / time.Microsecond; micros != 0 { // the scheduler counts nothing smaller
		text += fmt.Sprintf("%dus", micros)
	}
	return text
}

// portable returns a due time or ttl as it is if older schedulers and Dapr's read it, and otherwise rewrites it.
func portable(text string) string {
	unusualISO := strings.ContainsAny(text, "pP") && (text[0] != 'P' || text != strings.ToUpper(text) || strings.Contains(text, "."))
	if unusualISO || withDays.MatchString(text) {
		return ForSDKs(text)
	}
	return text
}
