package schedulerapi

// In Kubernetes, a RecoveryConfigMap outlives the volumes, and so shows that the data is newer than the installation.
const (
	// RecoveryConfigMap is its name, in the namespace of the control plane.
	RecoveryConfigMap = "dapr-scheduler-data"
	// CreatedKey has the CreatedNote that the leader saw last.
	CreatedKey = "created"
	// LostKey has the time at which that changed, until the operator removes it.
	LostKey = "lost"
	// LostWritesKey has the value of LostKey if the data is not new, but PostgreSQL has lost its latest writes.
	LostWritesKey = "lostWrites"
	// ImportingKey is set while "dapr migrate" carries Dapr's jobs over.
	ImportingKey = "importing"
	// RivalKey names another installation that the scheduler has seen run on its PostgreSQL during an import.
	RivalKey = "rival-v1"
	// LastUsedKey is written with CreatedKey during an import. If PostgreSQL may be from a backup, it has that backup's time.
	LastUsedKey = LastUsedNote
	// ResumedKey accompanies LastUsedKey, and has ResumedNote.
	ResumedKey = ResumedNote
)
