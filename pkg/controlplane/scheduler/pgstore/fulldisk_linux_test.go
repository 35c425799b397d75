package pgstore_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestContractOnADiskThatFillsUp(t *testing.T) {
	tier.Second(t, "repeats the suite")
	t.Parallel()
	disk := smalldisk.New(t, 32)
	server := newDatabase(t, servers.Postgres(t))
	var data syscall.Stat_t
	require.NoError(t, syscall.Stat(server.sql(`SHOW data_directory`), &data))
	require.NoError(t, os.Chmod(filepath.Dir(disk), 0o755))
	require.NoError(t, os.Chown(disk, int(data.Uid), int(data.Gid)))
	server.sql(`CREATE TABLESPACE small LOCATION '` + disk + `'`)
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		d := newDatabase(t, server.admin)
		d.sql(`GRANT CREATE ON TABLESPACE small TO NAME; ALTER USER NAME SET default_tablespace = small`)
		subject := d.subject()
		subject.Fill = func() func() { return smalldisk.Fill(t, disk) }
		return subject
	})
}
