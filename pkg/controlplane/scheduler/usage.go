package scheduler

import "strings"

// usage counts bytes by the escaped name of their namespace. The zero value is empty.
type usage struct {
	total      int64
	namespaces map[string]*int64
}

// add counts bytes for a namespace, or frees them if they are negative.
func (u *usage) add(namespace string, bytes int64) {
	used := u.namespaces[namespace]
	if used == nil {
		if u.namespaces == nil {
			u.namespaces = map[string]*int64{}
		}
		used = new(int64)
		u.namespaces[strings.Clone(namespace)] = used // the name shares its memory with a job's data
	}
	*used += bytes
	u.total += bytes
	if *used == 0 {
		delete(u.namespaces, namespace)
	}
}

func (u *usage) used(namespace string) int64 {
	if used := u.namespaces[namespace]; used != nil {
		return *used
	}
	return 0
}

// share returns 90 % of what the other namespaces leave of a limit, so that they can still grow when this one is full.
func (u *usage) share(namespace string, limit int64) int64 {
	left := max(limit-u.total+u.used(namespace), 0)
	return left - left/10
}
