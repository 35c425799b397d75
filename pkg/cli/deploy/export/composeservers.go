package export

import (
	"cmp"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// redisMaxMemory is the default of the value redis.maxMemory. A volume of Compose has no size from which it could follow.
const redisMaxMemory = "512mb"

// postgresCheck runs the script in its first argument once for each start of the container, which empties /dev/shm. A
// health check is the only hook that every version of Compose waits for.
const postgresCheck = `test -e /dev/shm/has-owner || { sh -c "$1" && : >/dev/shm/has-owner; } && pg_isready -h 127.0.0.1 -U postgres`

func (t *translator) placementAddress() string { return t.Project.Name + "-placement:50005" }

func (t *translator) schedulerAddress() string { return t.Project.Name + "-scheduler:50006" }

func (t *translator) addServers() {
	t.addServer("placement", "", nil, tree{"image": t.runtimeImage(), "command": []string{"/placement"}})
	t.addServer("scheduler", "/var/lock", nil, tree{
		"image":   t.runtimeImage(),
		"command": []string{"/scheduler", "--etcd-data-dir=/var/lock/dapr/scheduler", "--override-broadcast-host-port=" + t.schedulerAddress()},
	})
	if t.values.Postgres.IsBundled() {
		t.addPostgres()
	}
	if t.values.Redis.IsBundled() {
		t.addRedis()
	}
}

func (t *translator) addPostgres() {
	env := tree{}
	for _, password := range []projectchart.Password{projectchart.SuperuserPassword, projectchart.OwnerPassword} {
		env[password.Variable] = t.env.use(password.Variable)
	}
	service := tree{"image": literal(t.values.Postgres.Image), "environment": env}
	t.setResources(service, t.given.Postgres.Resources)
	check := []string{"sh", "-c", literal(postgresCheck), "sh", literal(projectchart.OwnerScript)}
	t.addServer("postgres", "/var/lib/postgresql/data", check, service)
}

func (t *translator) addRedis() {
	password := t.env.use(projectchart.RedisPassword.Variable)
	maxMemory := cmp.Or(t.values.Redis.MaxMemory, redisMaxMemory)
	service := tree{
		"image":       literal(t.values.Redis.Image),
		"command":     []string{"redis-server", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always", "--maxmemory", maxMemory, "--requirepass", password},
		"environment": tree{"REDISCLI_AUTH": password},
	}
	t.setResources(service, t.given.Redis.Resources)
	t.addServer("redis", "/data", []string{"redis-cli", "-e", "ping"}, service)
}

// addServer adds a service with a volume, if it has a directory for one. The sidecars wait for its health check.
func (t *translator) addServer(name, dataDir string, test []string, service tree) {
	name = t.Project.Name + "-" + name
	t.servers[name] = tree{"condition": "service_started"}
	if dataDir != "" {
		t.volumes[name] = tree{}
		service["volumes"] = []string{name + ":" + dataDir}
	}
	if test != nil {
		t.servers[name] = tree{"condition": "service_healthy"}
		service["healthcheck"] = healthCheck(test...)
	}
	t.addService(name, service)
}
