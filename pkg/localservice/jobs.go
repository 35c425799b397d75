package localservice

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
)

// JobsData returns the path of the file with all jobs and reminders.
func JobsData(folder string) string { return filepath.Join(folder, "scheduler", "jobs.db") }

// JobsMarks returns the folder that has an empty file for each app with jobs. The service creates the file before
// it stores the app's first job, and removes outdated ones when its scheduler starts.
func JobsMarks(folder string) string { return filepath.Join(folder, "scheduler", "apps") }

// JobsMark returns the path of an app's file in JobsMarks.
func JobsMark(folder, namespace, appID string) string {
	sum := sha256.Sum256([]byte(namespace + "\x00" + appID)) // some file systems ignore case
	return filepath.Join(JobsMarks(folder), hex.EncodeToString(sum[:16]))
}

// HasJobs reports whether an app may have stored jobs. It works while the service does not run.
func HasJobs(folder, namespace, appID string) bool {
	_, err := os.Stat(JobsMark(folder, namespace, appID))
	return err == nil
}
