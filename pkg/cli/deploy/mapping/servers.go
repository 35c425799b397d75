package mapping

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// server is one of the project's servers.
type server int

const (
	// elsewhere is for a resource that uses none of them.
	elsewhere server = iota
	onPostgres
	onRedis
)

// place says where a component has its data.
type place struct {
	server server
	// origin says in words where it has them on this machine. It is "" if the component may share them with any other.
	origin string
	// written is the file and the table of an SQLite store, as its component has them.
	written string
}

// keepApart refuses the components that have separate data on this machine, and would share them on a server of the project.
// The user chooses which one moves: a choice of ours would change with the other components, and strand deployed data.
func (r *resources) keepApart() {
	placed := r.placed()
	freeDB := 1
	for _, u := range placed {
		freeDB = max(freeDB, redisDB(u.component())+1)
	}
	asked := make(map[*used]bool)
	for i, u := range placed {
		r.warnOfSplit(u, placed[:i])
		j := slices.IndexFunc(placed[:i], func(other *used) bool { return !asked[other] && r.wouldMerge(u, other) })
		if j < 0 || asked[u] {
			continue
		}
		var moving []*resource.Component
		for _, other := range placed {
			if other.place.origin == u.place.origin && shareData(u, other) {
				asked[other] = true
				moving = append(moving, other.component())
			}
		}
		values := otherTables(moving)
		if u.place.server == onRedis {
			values = otherRedisDB(moving, freeDB)
			freeDB++
		}
		r.refuse("%s: the Component %s uses %s, and %s uses %s, but on the project's server they would share their data: separate the one that has no deployed data yet, as with %s",
			u.Head().Source, u.Head().Name(), u.place.origin, placed[j].Head().Name(), placed[j].place.origin, strings.Join(values, " "))
	}
}

// placed returns the components with an origin. Those of the usual Redis come first, because the later of two is asked to move.
func (r *resources) placed() []*used {
	var standard, others []*used
	for _, u := range r.used {
		if u.place.origin == standardRedis {
			standard = append(standard, u)
		} else if u.place.origin != "" {
			others = append(others, u)
		}
	}
	return slices.Concat(standard, others)
}

func shareData(a, b *used) bool {
	if a.place.server != b.place.server {
		return false
	}
	if a.place.server == onRedis {
		return shareKeys(a.component(), b.component())
	}
	return shareTables(a.component(), b.component())
}

// wouldMerge is false if a value names the place of either component, which is how a release keeps data that is merged already.
func (r *resources) wouldMerge(a, b *used) bool {
	isChosen := func(u *used) bool {
		return slices.ContainsFunc([]string{"redisDB", "tablePrefix", "tableName"}, func(name string) bool { return r.isGiven(u.Head(), name) })
	}
	return a.place.origin != b.place.origin && shareData(a, b) && !isChosen(a) && !isChosen(b)
}

// warnOfSplit names an SQLite store that shares its table with an earlier one only on this machine.
func (r *resources) warnOfSplit(u *used, earlier []*used) {
	hasOwnTables := func(u *used) bool { return u.component().Literal("tablePrefix") == tablePrefixOf(u.Head().Name()) }
	i := slices.IndexFunc(earlier, func(other *used) bool { return other.place.origin == u.place.origin && hasOwnTables(other) })
	if i >= 0 && hasOwnTables(u) && !r.isGiven(u.Head(), "tablePrefix") {
		first := earlier[i].Head().Name()
		r.warn("%s: the Components %s and %s share %s, but each gets its own table. If they must share one, add %s=%s",
			u.Head().Source, first, u.Head().Name(), u.place.origin, valueOf(u.Head().Name(), "tablePrefix"), tablePrefixOf(first))
	}
}
