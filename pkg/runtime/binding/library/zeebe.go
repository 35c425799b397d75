package library

import (
	"bytes"
	"context"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/zeebe/jobworker"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
)

// NewZeebeJobWorker returns the driver of bindings.zeebe.jobworker. If the app answers with a JSON
// object, its fields become variables of the process. Another answer, such as "OK", completes the job
// without variables. The library's driver fails the job then.
func NewZeebeJobWorker(l logger.Logger) bindings.InputBinding {
	return jobWorker{jobworker.NewZeebeJobWorker(l)}
}

type jobWorker struct{ bindings.InputBinding }

// UsesAnswers implements binding.Answered.
func (jobWorker) UsesAnswers() {}

// Read implements bindings.InputBinding.
func (w jobWorker) Read(ctx context.Context, handler bindings.Handler) error {
	return w.InputBinding.Read(ctx, func(ctx context.Context, job *bindings.ReadResponse) ([]byte, error) {
		answer, err := handler(ctx, job)
		if !bytes.HasPrefix(bytes.TrimSpace(answer), []byte("{")) {
			answer = nil
		}
		return answer, err
	})
}

// GetComponentMetadata returns the names of the settings.
func (w jobWorker) GetComponentMetadata() metadata.MetadataMap { return settings(w.InputBinding) }
