package runner

// DatabaseVariable gives an app the URL of its database.
const DatabaseVariable = "DATABASE_URL"
