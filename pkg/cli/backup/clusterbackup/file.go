// Package clusterbackup saves what only a cluster has of its control plane to one file, and installs a control plane from
// that file.
//
// The file is gzip, whose checksum reveals damage. Its first line is a Header in JSON, and the rest is an export of the
// scheduler, if the header announces one.
package clusterbackup

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	format        = "dapr-cluster-backup"
	formatVersion = 1
	// maxHeader is in bytes. Kubernetes limits each Secret and ConfigMap to 1 MiB.
	maxHeader = 32 << 20
)

// formatID is the part of the header that all versions of the format have.
type formatID struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
}

// Header is all of a backup but the jobs.
type Header struct {
	formatID
	Created time.Time `json:"created"`
	// Namespace and Runtime are the control plane's namespace and version.
	Namespace string `json:"namespace"`
	Runtime   string `json:"runtime"`
	// Values are those that the user has set, without the chart's defaults.
	Values helm.Values `json:"values"`
	// Authority is the Secret with the certificate authority.
	Authority corev1.Secret `json:"authority"`
	// Secrets and ConfigMaps are those that the control plane's pods use, and that the chart does not create.
	Secrets    []corev1.Secret    `json:"secrets,omitempty"`
	ConfigMaps []corev1.ConfigMap `json:"configMaps,omitempty"`
	// HasJobs is false if there is no scheduler. Older releases also left out the jobs in PostgreSQL.
	HasJobs bool `json:"hasJobs"`
	// SchedulerData identifies the data from which the jobs were exported. It is "" if the scheduler has not published that.
	SchedulerData string `json:"schedulerData,omitempty"`
}

// File is the content of a backup.
type File struct {
	Header
	Jobs schedules.Backup
}

// write calls writeJobs only if the header announces jobs.
func (h *Header) write(w io.Writer, writeJobs func(io.Writer) error) error {
	line, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if len(line) >= maxHeader {
		return errLargeHeader
	}
	compressed := gzip.NewWriter(w)
	if _, err := compressed.Write(append(line, '\n')); err != nil {
		return err
	}
	if h.HasJobs {
		if err := writeJobs(compressed); err != nil {
			return err
		}
	}
	return compressed.Close()
}

var (
	errNoBackup    = errors.New(`it is not a file that "dapr backup" has written`)
	errLargeHeader = fmt.Errorf("the values, Secrets and ConfigMaps exceed the limit of %s", quantity.Exact(maxHeader))
)

func damaged(cause error) error {
	return fmt.Errorf("it is truncated or damaged (%w); use another copy, or an earlier backup", cause)
}

// Read reads a whole backup into memory, and verifies its checksum.
func Read(r io.Reader) (*File, error) {
	plain, err := gzip.NewReader(r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoBackup, err)
	}
	limited := &io.LimitedReader{R: plain, N: maxHeader}
	start := bufio.NewReader(limited)
	line, err := start.ReadBytes('\n')
	if err != nil && limited.N == 0 {
		return nil, errLargeHeader
	}
	if err != nil {
		return nil, damaged(err)
	}
	f := &File{}
	if err := f.parse(line); err != nil {
		return nil, err
	}
	rest := io.MultiReader(start, plain)
	if f.HasJobs {
		if f.Jobs, err = schedules.Read(rest); err != nil {
			return nil, damaged(fmt.Errorf("the jobs: %w", err))
		}
	}
	// The checksum is verified only at the end of the stream.
	surplus, err := io.ReadAll(io.LimitReader(rest, 1))
	if len(surplus) > 0 {
		err = errors.New("data follows its end")
	}
	if err != nil {
		return nil, damaged(err)
	}
	return f, nil
}

func (h *Header) parse(line []byte) error {
	if err := json.Unmarshal(line, &h.formatID); err != nil || h.Format != format {
		return fmt.Errorf("%w, or it is damaged", errNoBackup)
	}
	if h.Version != formatVersion {
		return fmt.Errorf("it has version %d of the format, and this program reads version %d; use a newer dapr", h.Version, formatVersion)
	}
	if err := json.Unmarshal(line, h); err != nil {
		return damaged(err)
	}
	if h.Namespace == "" || h.bundle().Missing() != "" {
		return damaged(errors.New("the namespace or the certificate authority is missing"))
	}
	return nil
}
