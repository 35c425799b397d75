package embeddedredis

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/alicebob/miniredis/v2/server"
)

// event is a keyspace notification.
type event struct {
	name
	// what is the letter of the class in notify-keyspace-events, and the name that Redis gives to the change.
	what string
}

const expired = "xexpired"

// events has the notifications of commands, one for each key; the last one is for all further keys.
var events = map[string][]string{
	"SET": {"$set"}, "SETEX": {"$set"}, "PSETEX": {"$set"}, "SETNX": {"$set"}, "GETSET": {"$set"}, "MSET": {"$set"}, "MSETNX": {"$set"},
	"APPEND": {"$append"}, "SETRANGE": {"$setrange"}, "SETBIT": {"$setbit"}, "INCRBYFLOAT": {"$incrbyfloat"},
	"INCR": {"$incrby"}, "INCRBY": {"$incrby"}, "DECR": {"$decrby"}, "DECRBY": {"$decrby"},
	"DEL": {"gdel"}, "DELEX": {"gdel"}, "UNLINK": {"gdel"}, "GETDEL": {"gdel"}, "RESTORE": {"grestore"}, "PERSIST": {"gpersist"},
	"EXPIRE": {"gexpire"}, "PEXPIRE": {"gexpire"}, "EXPIREAT": {"gexpire"}, "PEXPIREAT": {"gexpire"},
	"RENAME": {"grename_from", "grename_to"}, "RENAMENX": {"grename_from", "grename_to"},
	"MOVE": {"gmove_from", "gmove_to"}, "COPY": {"", "gcopy_to"},
	"HSET": {"hhset"}, "HMSET": {"hhset"}, "HSETNX": {"hhset"}, "HDEL": {"hhdel"}, "HINCRBY": {"hhincrby"},
}

func eventOf(verb string, key int) string {
	all := events[verb]
	if len(all) == 0 {
		return ""
	}
	return all[min(key, len(all)-1)]
}

// notify adds an event. Until a client chooses classes, all are on.
func (d *database) notify(n name, what string) {
	if what != "" && strings.ContainsAny(cmp.Or(d.eventClasses, "A"), "A"+what[:1]) {
		d.events = append(d.events, event{n, what})
	}
}

func (d *database) publishEvents() {
	for _, e := range d.events {
		d.mini.Publish(fmt.Sprintf("__keyspace@%d__:%s", e.db, e.key), e.what[1:])
		d.mini.Publish(fmt.Sprintf("__keyevent@%d__:%s", e.db, e.what[1:]), e.key)
	}
	d.events = nil
}

// configure runs CONFIG. It accepts all settings, and ignores all but one.
func (d *database) configure(args []string) any {
	const setting = "notify-keyspace-events"
	a := &arguments{rest: args}
	switch {
	case a.take("GET"):
		if a.take(setting) {
			return pairs{setting, d.eventClasses}
		}
		return pairs{}
	case a.take("SET") && a.take(setting):
		d.eventClasses = a.next()
	}
	return server.Simple("OK")
}
