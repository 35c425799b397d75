package export_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestComposeRunsTheMigrationsBeforeTheApps(t *testing.T) {
	const common = `, appDirPath: ., containerImage: "example.com/billing:1"}` + "\n"
	s := newShop(t, files{"dapr.yaml": runFileHead + orders +
		"- {appID: billing, database: true, dependsOn: {seed: completed}, env: {TEXT: $(DATABASE_URL_PASSWORD)}" + common +
		"- {appID: seed, dependsOn: {tables: completed}, command: [seed]" + common +
		"- {appID: tables, database: billing, command: [migrate]" + common})
	all := s.export()
	for _, path := range []string{
		"tables depends_on shop-database-billing", "seed depends_on tables", "billing depends_on seed", "billing depends_on shop-database-billing", "orders depends_on seed",
	} {
		assert.Equal(t, "service_completed_successfully", all.at(path+" condition"), path)
	}
	assert.Equal(t, "service_healthy", all.at("shop-database-billing depends_on shop-postgres condition"))
	assert.Contains(t, s.read("compose.yaml"), `restart: "no"`)
	assert.Equal(t, "no", all.at("tables restart"))
	assert.Nil(t, all.at("tables-dapr"))

	password := all.at("shop-database-billing environment DATABASE_PASSWORD").(string)
	assert.Contains(t, password, "${SECRET_SHOP_PASSWORDS_DATABASE_BILLING:")
	for _, app := range []string{"billing", "tables"} {
		assert.Equal(t, "postgresql://app_billing:"+password+"@shop-postgres:5432/app_billing?sslmode=disable", all.at(app+" environment DATABASE_URL"))
	}
	assert.Equal(t, "$$(DATABASE_URL_PASSWORD)", all.at("billing environment TEXT"))
	assert.Nil(t, all.at("orders environment DATABASE_URL"))

	passwords := s.read(".env")
	s.export()
	assert.Equal(t, passwords, s.read(".env"))

	s.write(files{"dapr.yaml": runFileHead + orders + billing})
	assert.ErrorContains(t, s.try(), "the database of billing would be left behind")
}

func TestComposeRefusesTwoDatabasesWithOneName(t *testing.T) {
	const rest = ", database: true, appDirPath: ., containerImage: a}\n"
	s := newShop(t, files{"dapr.yaml": runFileHead + "- {appID: a-b" + rest + "- {appID: a_b" + rest})
	assert.ErrorContains(t, s.try(), "would be called app_a_b")
}
