package mapping_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

func TestAppAndSidecarAgreeOnThePortOfAnImage(t *testing.T) {
	for name, tt := range map[string]struct {
		dockerfile     string
		given          projectchart.App
		port           int
		variable, says string
	}{
		"the command has a port":      {dockerfile: "CMD serve --port 81", port: 81, says: "gets the port 81"},
		"it has that of the run file": {dockerfile: "CMD serve --port 7000", port: 7000},
		"it has that of a sidecar":    {dockerfile: "CMD serve --port 3500", port: 3500, says: "refused: the app api listens on 3500"},
		"a variable has one":          {dockerfile: "ENV PORT=81\nEXPOSE 81\nCMD serve", port: 7000, variable: "7000"},
		"only EXPOSE has one":         {dockerfile: "EXPOSE 81\nCMD serve", port: 7000, says: "--set apps.api.port=81"},
		"the run file's command":      {dockerfile: "EXPOSE 81", port: 7000},
		"a value as the command":      {dockerfile: "CMD serve --port 81", given: projectchart.App{Command: []string{"a"}}, port: 7000},
		"a value as the port":         {dockerfile: "CMD serve --port 81", given: projectchart.App{Port: 82}, port: 7000},
	} {
		r := repository{
			apps:  []string{"{appID: api, appDirPath: api, appPort: 7000, command: [serve]}"},
			files: files{"api/Dockerfile": "FROM a\n" + tt.dockerfile},
			api:   tt.given,
		}
		p, said := r.mapIn(t, r.write(t))
		assert.Equal(t, tt.port, p.Values.Apps["api"].Port, name)
		assert.Equal(t, tt.variable, p.Values.Apps["api"].Env["PORT"], name)
		assert.Contains(t, said, tt.says, name)
		assert.Equal(t, tt.says == "", said == "", "%s: %s", name, said)
	}
}
