package mapping

import "github.com/hyperdapr/dapr/pkg/resource"

// vectorImage is a PostgreSQL of the bundled version with the extension pgvector.
const vectorImage = "docker.io/pgvector/pgvector:pg17"

// mayHaveVectors reports whether the user has chosen the project's PostgreSQL. The bundled image lacks pgvector, and a
// sidecar says so if the chosen one does.
func (p *Project) mayHaveVectors() bool {
	given := p.options.Given.Postgres
	return given.Own() != "" || given.Image != ""
}

// replaceIndex gives a search or vector store in SQLite its own tables in the project's PostgreSQL.
func (r *resources) replaceIndex(c *resource.Component, dir string) place {
	category := CategoryOf(c)
	if category == "vector" && !r.mayHaveVectors() {
		r.refuse("%s: the Component %s needs the extension pgvector when it is deployed, which the bundled PostgreSQL lacks: add --set postgres.image=%s, "+
			"or name your own server in postgres.connectionSecret. That image sorts text in another order, so if the server has data, back it up and restore it into a new volume",
			c.Source, c.Name(), vectorImage)
	}
	at := placeOfFile(c, dir, "the "+category+" store of ")
	r.retype(c, category+".postgresql", "v1", "connectionString", "maxMemory")
	setDefault(c, "tablePrefix", tablePrefixOf(c.Name()))
	return at
}

// refuseLocalFiles names the homes of a binary store in a directory. None of the project's servers can be one.
func (r *resources) refuseLocalFiles(c *resource.Component) {
	r.refuse("%s: the Component %s keeps its files in a directory, which each pod would have to itself, and lose: put a Component with this name and "+
		"the type binarystore.aws.s3, binarystore.azure.blobstorage or binarystore.gcp.bucket into the resources of the environment, or in its place. "+
		"Or mount a volume that all pods share, with pod.volumes and the annotation dapr.io/volume-mounts-rw, and add %s=PATH --set components.%s.podLocalData=true",
		c.Source, c.Name(), valueOf(c.Name(), "rootPath"), escapeKey(c.Name()))
}
