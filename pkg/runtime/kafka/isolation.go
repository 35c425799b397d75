package kafka

import (
	"fmt"
	"strings"

	"github.com/IBM/sarama"

	block "github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

// isolationSetting is unknown to the library.
const isolationSetting = "consumerIsolationLevel"

// isolate sets which records of transactions the consumers with this configuration get.
func isolate(config *sarama.Config, settings map[string]string) error {
	switch level := block.Setting(settings, isolationSetting); strings.ToLower(strings.TrimSpace(level)) {
	case "", "read_uncommitted":
	case "read_committed":
		if !config.Version.IsAtLeast(sarama.V0_11_0_0) {
			return fmt.Errorf("%s read_committed needs the setting version to be 0.11.0.0 or later, but it is %s", isolationSetting, config.Version)
		}
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	default:
		return fmt.Errorf("%s is %.40q: use read_committed or read_uncommitted", isolationSetting, level)
	}
	return nil
}
