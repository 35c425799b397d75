package mapping

import (
	"cmp"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// maxStoreName keeps the names of a store's tables and indexes within the 63 bytes that PostgreSQL allows.
const maxStoreName = 24

// replaceSQLite gives each store its own tables in the project's PostgreSQL, as each has its own file on this machine.
func (r *resources) replaceSQLite(c *resource.Component, dir string) place {
	at := placeOfFile(c, dir, "the table "+cmp.Or(c.Literal("tableName"), "state")+" of ")
	r.retype(c, "state.postgresql", "v2", "connectionString", "url", "tableName", "metadataTableName", "busyTimeout", "disableWAL")
	setDefault(c, "tablePrefix", tablePrefixOf(c.Name()))
	return at
}

// placeOfFile returns the place of an SQLite store that moves to PostgreSQL. part names what it uses of its file.
func placeOfFile(c *resource.Component, dir, part string) place {
	file, _, _ := strings.Cut(strings.TrimPrefix(cmp.Or(c.Literal("connectionString"), c.Literal("url")), "file:"), "?")
	written := part + file
	if !filepath.IsAbs(file) {
		file = filepath.Join(dir, file)
	}
	return place{server: onPostgres, origin: part + file, written: written}
}

// tablePrefixOf must never change, because deployed projects have their data in these tables.
func tablePrefixOf(store string) string {
	if len(store) > maxStoreName || len(validation.IsDNS1123Subdomain(store)) > 0 {
		store = withChecksum(slug(store), store, maxStoreName)
	}
	return "dapr_" + strings.NewReplacer("-", "_", ".", "__").Replace(store) + "_"
}

// postgresConnection has the settings that describe the local server, and not the component.
var postgresConnection = []string{"connectionString", "url", "host", "hostaddr", "port", "database", "user", "password", "sslRootCert"}

// movePostgres moves a component from a PostgreSQL on this machine to the project's. It leaves others unchanged.
func (r *resources) movePostgres(c *resource.Component) place {
	isGiven := slices.ContainsFunc([]string{"connectionString", "url", "host", "hostaddr"}, func(name string) bool { return r.isGiven(&c.Header, name) })
	connection := connectionOf(c)
	host := cmp.Or(connection["hostaddr"], connection["host"])
	isLocal := namesThisMachine(host) || strings.HasPrefix(host, "/") // the latter is the directory of a socket
	// The bundled server has neither the extension for vectors, nor the table and trigger of a configuration store.
	needsMore := CategoryOf(c) == "vector" && !r.mayHaveVectors() || CategoryOf(c) == "configuration"
	if isGiven || !isLocal || needsMore && r.options.Given.Postgres.Own() == "" {
		return place{}
	}
	remove(c, postgresConnection...)
	if CategoryOf(c) == "bindings" {
		r.warn("%s: the Component %s uses the project's PostgreSQL, which has none of the tables of this machine", c.Source, c.Name())
	}
	database := cmp.Or(connection["database"], connection["dbname"], connection["user"], "postgres")
	return place{server: onPostgres, origin: "the database " + database + " on port " + cmp.Or(connection["port"], "5432")}
}

var keyword = regexp.MustCompile(`(\w+)\s*=\s*'?([^\s';]*)`)

// connectionOf returns the parameters that a component's file has for its connection, under the names of libpq. The
// driver's parser does not fit, because it adds those of this process and of the user's home.
func connectionOf(c *resource.Component) map[string]string {
	text := cmp.Or(c.Literal("connectionString"), c.Literal("url"))
	parameters := make(map[string]string)
	if text != "" {
		parameters["host"] = "localhost"
	}
	if strings.Contains(text, "://") {
		u, err := url.Parse(text)
		if err != nil {
			return nil
		}
		parameters["host"] = cmp.Or(u.Host, "localhost")
		parameters["port"] = u.Port()
		parameters["user"] = u.User.Username()
		parameters["dbname"] = strings.TrimPrefix(u.Path, "/")
		text = strings.ReplaceAll(u.RawQuery, "&", " ")
	}
	for _, match := range keyword.FindAllStringSubmatch(text, -1) {
		parameters[strings.ToLower(match[1])] = match[2]
	}
	for _, name := range []string{"host", "hostaddr", "port", "database", "user"} {
		if c.Setting(name).Name != "" { // also if its value is a secret
			parameters[name] = c.Literal(name)
		}
	}
	return parameters
}

// tableSettings returns the settings that name a component's tables, with their defaults.
func tableSettings(c *resource.Component) [][2]string {
	switch {
	case CategoryOf(c) == "bindings", CategoryOf(c) == "configuration": // the app chooses its tables
		return nil
	case reads(c, "tablePrefix"):
		return [][2]string{{"tablePrefix", ""}}
	}
	return [][2]string{{"tableName", "state"}, {"metadataTableName", "dapr_metadata"}}
}

// tablesOf returns the tables of a component. For other categories than state, they are only names to compare.
func tablesOf(c *resource.Component) []string {
	var tables []string
	for _, s := range tableSettings(c) {
		table := cmp.Or(c.Literal(s[0]), s[1])
		if s[0] == "tablePrefix" {
			table += CategoryOf(c)
		}
		tables = append(tables, strings.ToLower(table))
	}
	if tables == nil {
		return []string{"any of the " + CategoryOf(c)}
	}
	return tables
}

func shareTables(a, b *resource.Component) bool {
	return slices.ContainsFunc(tablesOf(a), func(table string) bool { return slices.Contains(tablesOf(b), table) })
}

// otherTables returns the values that give components tables of their own.
func otherTables(components []*resource.Component) (values []string) {
	prefix := strings.ReplaceAll(withChecksum(slug(components[0].Name()), components[0].Name(), maxStoreName), "-", "_") + "_"
	for _, c := range components {
		if tableSettings(c) == nil {
			values = append(values, valueOf(c.Name(), "connectionString")+"=VALUE")
		}
		for _, s := range tableSettings(c) {
			values = append(values, valueOf(c.Name(), s[0])+"="+prefix+s[1])
		}
	}
	return values
}
