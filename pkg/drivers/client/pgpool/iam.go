package pgpool

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	rds "github.com/aws/aws-sdk-go-v2/feature/rds/auth"
	"github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/components-contrib/common/aws/auth"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// iamLifetime is the default of pool_max_conn_lifetime with IAM, as in the library.
const iamLifetime = 8 * time.Minute

// loginWithIAM makes each new connection log in with a token of AWS IAM. The library's function for that fails
// without an access key or a role in the settings, so it cannot use the role of a pod or a machine.
func loginWithIAM(ctx context.Context, config *pgxpool.Config, o auth.Options) error {
	account, err := aws.NewConfig(ctx, o)
	if err != nil {
		return err
	}
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		server := net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))
		token, err := rds.BuildAuthToken(ctx, server, o.Region, c.User, account.Credentials)
		if err != nil {
			return fmt.Errorf("useAWSIAM: %w", err)
		}
		c.Password = token
		return nil
	}
	return nil
}
