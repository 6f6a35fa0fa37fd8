// Package composestack adapts commands to the default stack of docker-compose.yml.
//
// Compose gives the service writ the same settings in every clone: those of an installation that was set up by hand.
// packaging/compose-prepare.sh decides what kind of stack a clone has, and this package replaces the settings that differ.
package composestack

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// The kinds of stack with generated secrets, as packaging/compose-prepare.sh names them.
const (
	simulated = "simulated" // it has no host yet
	guided    = "guided"    // writ setup connects it to a real host
)

const (
	setupCommand = "docker compose run --rm writ setup"
	// A container that was started before setup is still waiting for its next restart, so startCommand replaces it.
	startCommand    = "docker compose up -d --wait --force-recreate writ"
	stepsToRealHost = "add the line SIMULATOR=no to the file .env, and run:\n  " + setupCommand + "\n  " + startCommand
)

const inviteHint = "To approve on the page, make a passkey: docker compose exec writ writ invite YOUR-NAME"

// A Runner runs a command of writ, and returns its exit code.
type Runner func(ctx context.Context, args []string, in io.Reader, out, errw io.Writer) int

type stack struct {
	*console.Console

	runner  Runner
	secrets string // the folder that the service prepare has filled
	kind    string
}

// Run runs a command, and returns its exit code. Without generated secrets, it changes no setting.
func Run(ctx context.Context, c *console.Console, args []string, runner Runner) int {
	s := &stack{Console: c, runner: runner, secrets: os.Getenv("STACK_SECRETS")}
	if s.secrets == "" || files.Missing(filepath.Join(s.secrets, "kind")) {
		return runner(ctx, args, c.In, c.Out, c.Err)
	}
	if err := s.dispatch(ctx, args); err != nil {
		return c.End(err)
	}
	return console.ExitOK
}

func (s *stack) dispatch(ctx context.Context, args []string) error {
	kind, err := files.ReadToken(filepath.Join(s.secrets, "kind"))
	if err != nil {
		return err
	}
	s.kind = string(kind)

	at := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	if at < 0 || slices.Contains(args, "--help") {
		return s.run(ctx, s.Out, args...)
	}
	if err := s.setEnvironment(); err != nil {
		return err
	}

	switch args[at] {
	case "serve":
		return s.serve(ctx, args)
	case "healthcheck":
		args = []string{"healthcheck", "--url=http://" + strings.Replace(os.Getenv("WRIT_LISTEN"), "0.0.0.0", "127.0.0.1", 1)}
	case "setup":
		if s.kind == simulated {
			return errors.New("this ledger belongs to the simulator. To set up a real host with a new ledger, " + stepsToRealHost)
		}
		if err := s.checkVolumes(ctx); err != nil && !slices.Contains(args, "--undo") {
			return err
		}
		args = slices.Insert(args, at+1, "--start="+startCommand+"\n# "+inviteHint)
	}

	saysSoItself := slices.Equal(args, []string{"status"})
	if s.kind == simulated && !saysSoItself {
		s.Say("This cluster is simulated.")
	}
	return s.run(ctx, s.Out, args...)
}

func (s *stack) run(ctx context.Context, out io.Writer, args ...string) error {
	if code := s.runner(ctx, args, s.In, out, s.Err); code != console.ExitOK {
		return console.ExitWith(code)
	}
	return nil
}

// database returns the connection to the ledger. Each kind has a password file of its own, so a simulator that is still running
// during writ setup can't sign in to the real host's database.
func (s *stack) database() config.EventStoreDB {
	return config.EventStoreDB{
		Connection: "kurrentdb://" + os.Getenv("STACK_DATABASE") + "?tlsCAFile=" + filepath.Join(s.secrets, "ca.crt"),
		Username:   "admin", PasswordFile: filepath.Join(s.secrets, s.kind+"-password"),
	}
}

// setEnvironment leaves the policy and the host's secrets to writ.yaml. Page and gateway use plain HTTP, because their ports are
// only published on loopback.
func (s *stack) setEnvironment() (err error) {
	for _, key := range []string{
		"POLICY_PATH", "HOST_PROXMOX_TOKEN_SECRET_FILE", "HOST_PROXMOX_PASSWORD_FILE", "TLS_CERT_FILE", "TLS_KEY_FILE",
	} {
		err = errors.Join(err, os.Unsetenv(config.EnvPrefix+key))
	}
	db := s.database()
	for key, value := range map[string]string{
		"SERVE_URL": os.Getenv("STACK_PAGE_URL"), "HOST_PROXMOX_WEB_URL": os.Getenv("STACK_GATEWAY_URL"),
		"SERVE_PROXMOX_LISTEN": os.Getenv("STACK_GATEWAY_LISTEN"), "SERVE_PROXMOX_PLAIN": "true",
		"STORE_EVENTSTOREDB_CONNECTION": db.Connection, "STORE_EVENTSTOREDB_USERNAME": db.Username,
		"STORE_EVENTSTOREDB_PASSWORD_FILE": db.PasswordFile,
	} {
		err = errors.Join(err, os.Setenv(config.EnvPrefix+key, cmp.Or(os.Getenv(config.EnvPrefix+key), value)))
	}
	if err != nil || s.kind != simulated {
		return err
	}
	return enterSimulator()
}

func (s *stack) serve(ctx context.Context, args []string) error {
	if err := s.checkVolumes(ctx); err != nil {
		return err
	}
	if s.kind == guided && files.Missing(config.DefaultPath()) {
		return errors.New("no host is set up yet. Run: " + setupCommand)
	}
	listener, err := forward(ctx, os.Getenv("STACK_SUBSCRIBERS_LISTEN"), os.Getenv("STACK_DATABASE"))
	if err != nil {
		return err
	}
	defer listener.Close()
	if s.kind == simulated {
		return s.serveSimulator(ctx, args)
	}
	createTokensFile()
	s.printAddresses(url.UserPassword("USER", "PASSWORD")) // the password of a real ledger stays out of the log
	s.Say("For USER and PASSWORD, see docs/containers.md.\n\nUse Proxmox VE at %s.\n%s\n",
		os.Getenv("WRIT_HOST_PROXMOX_WEB_URL"), inviteHint)
	if err = s.run(ctx, s.Out, args...); err != nil {
		s.Say("If setup was interrupted, run it again first: %s", setupCommand)
	}
	return err
}

// createTokensFile spares a new stack the warning about a missing file. If it fails, the service itself says what is wrong.
func createTokensFile() {
	if c, err := config.LoadWithTokensFile(config.DefaultPath()); err == nil && files.Missing(c.TokensFile) {
		_ = c.ChangeTokens(func(*config.TokensFile) error { return nil })
	}
}

func (s *stack) printAddresses(subscriber *url.Userinfo) {
	s.Say(`
  page         %s
  subscribers  kurrentdb://%s@%s?tls=true&tlsCAFile=writ-ca.crt

For a token of the HTTP API, run: docker compose exec writ writ token create my-program --scope read,request,submit
Subscribers need this file: docker compose cp writ:/run/stack/ca.crt writ-ca.crt
For EventStoreDB's older clients, begin the string with esdb:// instead.`,
		os.Getenv("WRIT_SERVE_URL"), subscriber, os.Getenv("STACK_SUBSCRIBERS"))
}
