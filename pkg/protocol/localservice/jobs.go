package localservice

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
)

// JobsData returns the path of the file with all jobs and reminders.
func JobsData(dir string) string { return filepath.Join(dir, "scheduler", "jobs.db") }

// JobsMarks returns the directory that has an empty file for each app with jobs. The service creates the file before
// it stores the app's first job, and removes outdated ones when its scheduler starts.
func JobsMarks(dir string) string { return filepath.Join(dir, "scheduler", "apps") }

// JobsMark returns the path of an app's file in JobsMarks.
func JobsMark(dir, namespace, appID string) string {
	sum := sha256.Sum256([]byte(namespace + "\x00" + appID)) // some file systems ignore case
	return filepath.Join(JobsMarks(dir), hex.EncodeToString(sum[:16]))
}

// HasJobs reports whether an app may have stored jobs. It works while the service does not run.
func HasJobs(dir, namespace, appID string) bool {
	_, err := os.Stat(JobsMark(dir, namespace, appID))
	return err == nil
}
