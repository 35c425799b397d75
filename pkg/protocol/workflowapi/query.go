package workflowapi

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The default and the largest Query.Limit.
const (
	DefaultLimit = 100
	MaxLimit     = 10_000
)

// Statuses returns the values of Instance.Status.
func Statuses() []string {
	return []string{"PENDING", "RUNNING", "SUSPENDED", "STALLED", "COMPLETED", "FAILED", "TERMINATED", "CANCELED", "CONTINUED_AS_NEW"}
}

// Query selects a page of instances. A zero field selects all.
type Query struct {
	// Statuses are alternatives. Their case does not matter.
	Statuses []string
	// Name selects the instances of one workflow. Empty means all.
	Name                        string
	CreatedAfter, CreatedBefore time.Time
	// Limit is the most instances in the page. 0 means DefaultLimit.
	Limit int
	// Token continues after the previous Page of the same query. It is "" for the first page.
	Token string
	// Reindex first compares all instances with the store's index, and repairs that.
	Reindex bool
	// Key selects the instances with this key, and IDPrefix those whose IDs begin with it. An older sidecar ignores both,
	// so check the page with Honored.
	Key, IDPrefix string
	// Brief lets the instances lack all that needs their histories. They keep their ID, name, status and times, and the
	// key if the query has one. An older sidecar ignores it.
	Brief bool
}

// Honored reports whether all instances of a page have the Key and the IDPrefix of the query.
func (q Query) Honored(page Page) bool {
	return !slices.ContainsFunc(page.Instances, func(i Instance) bool {
		return q.Key != "" && i.Key != q.Key || !strings.HasPrefix(i.ID, q.IDPrefix)
	})
}

// Values returns the query of the URL.
func (q Query) Values() url.Values {
	v := url.Values{"status": q.Statuses}
	set := func(name, value string, wanted bool) {
		if wanted {
			v.Set(name, value)
		}
	}
	set("name", q.Name, q.Name != "")
	set("key", q.Key, q.Key != "")
	set("idPrefix", q.IDPrefix, q.IDPrefix != "")
	set("createdAfter", q.CreatedAfter.Format(time.RFC3339Nano), !q.CreatedAfter.IsZero())
	set("createdBefore", q.CreatedBefore.Format(time.RFC3339Nano), !q.CreatedBefore.IsZero())
	set("limit", strconv.Itoa(q.Limit), q.Limit != 0)
	set("token", q.Token, q.Token != "")
	set("reindex", "true", q.Reindex)
	set("brief", "true", q.Brief)
	return v
}

// ParseQuery reverses Values. The result has a Limit, and its statuses are in upper case.
func ParseQuery(v url.Values) (q Query, err error) {
	q = Query{Name: v.Get("name"), Key: v.Get("key"), IDPrefix: v.Get("idPrefix"), Token: v.Get("token"), Limit: DefaultLimit}
	// An unset variable or a second value would make a script select the instances of other tenants.
	for _, name := range []string{"key", "idPrefix"} {
		if len(v[name]) > 1 || v.Has(name) && v.Get(name) == "" {
			return q, fmt.Errorf("%s is empty or repeated: use one value, or leave it out to select all instances", name)
		}
	}
	for _, status := range v["status"] {
		if !slices.Contains(Statuses(), strings.ToUpper(status)) {
			return q, fmt.Errorf("status is %.100q: use one of %s", status, strings.Join(Statuses(), ", "))
		}
		q.Statuses = append(q.Statuses, strings.ToUpper(status))
	}
	if text := v.Get("limit"); text != "" {
		if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > MaxLimit {
			return q, fmt.Errorf("limit is %.100q: use a number from 1 to %d", text, MaxLimit)
		}
	}
	if q.Reindex, err = parseBool(v, "reindex"); err != nil {
		return q, err
	}
	if q.Brief, err = parseBool(v, "brief"); err != nil {
		return q, err
	}
	if q.CreatedAfter, err = parseTime(v, "createdAfter"); err != nil {
		return q, err
	}
	q.CreatedBefore, err = parseTime(v, "createdBefore")
	return q, err
}

func parseBool(v url.Values, name string) (bool, error) {
	text := v.Get(name)
	value, err := strconv.ParseBool(cmp.Or(text, "false"))
	if err != nil {
		return false, fmt.Errorf("%s is %.100q: use true or false", name, text)
	}
	return value, nil
}

func parseTime(v url.Values, name string) (time.Time, error) {
	text := v.Get(name)
	if text == "" {
		return time.Time{}, nil
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return t, fmt.Errorf("%s is %.100q: use a time such as 2026-01-02T15:04:05Z", name, text)
	}
	return t, nil
}
