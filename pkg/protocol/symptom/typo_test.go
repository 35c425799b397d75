package symptom_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

func TestMeant(t *testing.T) {
	known := []string{"charge", "reserve", "sendMail", "step1", "stageA", "activate", "get"}
	for name, meant := range map[string]string{
		"chrage": "charge", "charges": "charge", "Charge": "charge", "send_mail": "sendMail", "setp1": "step1", "Get": "get",
		"charge": "", "release": "", "step2": "", "stageB": "", "deactivate": "", "set": "", "": "",
	} {
		assert.Equal(t, meant, symptom.Meant(name, known), name)
	}
}
