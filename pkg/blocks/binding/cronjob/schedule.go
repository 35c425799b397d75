package cronjob

import (
	"errors"
	"os"
	"strings"
	"time"
)

var errUnnamedZone = errors.New("the scheduler needs the name of this machine's time zone, which is not known: " +
	"begin the schedule with one, as in CRON_TZ=Europe/Berlin")

// jobSchedule turns a binding's valid schedule into a job's. A binding may omit the seconds, and is in the local time
// zone by default, whereas a job is in UTC.
func jobSchedule(text string, local *time.Location) (string, error) {
	if strings.HasPrefix(text, "@every ") {
		return text, nil
	}
	fields := strings.Fields(text)
	_, zone, hasZone := strings.Cut(fields[0], "TZ=")
	if hasZone {
		fields = fields[1:]
	}
	if !hasZone || zone == "Local" {
		if zone = zoneName(local); zone == "" {
			return "", errUnnamedZone
		}
	}
	const withoutSeconds = 5
	if len(fields) == withoutSeconds {
		fields = append([]string{"0"}, fields...)
	}
	return "CRON_TZ=" + zone + " " + strings.Join(fields, " "), nil
}

// zoneName returns a name under which another machine finds the local time zone, or "". Go knows the name only if
// it comes from the variable TZ. The link can lie, because containers mount the host's file over its target.
func zoneName(local *time.Location) string {
	link, _ := os.Readlink("/etc/localtime") // without a link, the other names remain
	for _, name := range []string{"UTC", local.String(), link} {
		if _, below, isPath := strings.Cut(name, "zoneinfo/"); isPath {
			name = below
		}
		zone, err := time.LoadLocation(name)
		if err == nil && name != "Local" && agreeForAYear(zone, local) {
			return name
		}
	}
	return ""
}

func agreeForAYear(a, b *time.Location) bool {
	now := time.Now()
	for day := range 366 {
		at := now.AddDate(0, 0, day)
		_, offsetA := at.In(a).Zone()
		_, offsetB := at.In(b).Zone()
		if offsetA != offsetB {
			return false
		}
	}
	return true
}
