//go:build slow || long

package commands

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// This file has the commands that start and end the services of a script:
//
//	start [-unready] [-log FILE] [-url VAR] NAME [VAR=VALUE...] COMMAND...
//	                     run a command that ends in writ serve and its flags. Wait until the service is
//	                     ready, which includes its first comparison with the host. Its URL is then in
//	                     the file NAME.url and in the variable WRIT_URL, and its log is in serve.log
//	                     -unready only waits for the URL. It is for a standby, a halted copy of the
//	                     ledger, and a service without a working host
//	[!] end [-kill] NAME
//	                     interrupt or kill a service, and check its exit code. Beware that stop ends the script
//	hangup               send SIGHUP to all services

// startPatience is how long a service may take to start on a very busy machine.
const startPatience = time.Minute

// A scriptService is a process that a script has started.
type scriptService struct {
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
	err   error // set before ended is closed
}

// scriptServices are the running services of one script, by name.
type scriptServices map[string]*scriptService

type servicesKey struct{}

// allowServices prepares a script for start, end and hangup.
func allowServices(env *testscript.Env) { env.Values[servicesKey{}] = scriptServices{} }

func servicesOf(ts *testscript.TestScript) scriptServices {
	services, ok := ts.Value(servicesKey{}).(scriptServices)
	if !ok {
		ts.Fatalf("the script's setup must call allowServices")
	}
	return services
}

func scriptStart(ts *testscript.TestScript, neg bool, args []string) {
	flags := flag.NewFlagSet("start", flag.ContinueOnError)
	isUnready := flags.Bool("unready", false, "")
	log := flags.String("log", "serve.log", "")
	variable := flags.String("url", "WRIT_URL", "")
	if err := flags.Parse(args); err != nil || neg || flags.NArg() < 2 {
		ts.Fatalf("usage: start [-unready] [-log FILE] [-url VAR] NAME [VAR=VALUE...] COMMAND...")
	}

	name, command := flags.Arg(0), flags.Args()[1:]
	if servicesOf(ts)[name] != nil {
		ts.Fatalf("%s is already running", name)
	}

	addressFile := ts.MkAbs(name + ".url")
	ts.Check(os.RemoveAll(addressFile))
	endDelay := delayHost(ts)
	s := launchService(ts, *log, append(command, "--address-file", addressFile))
	servicesOf(ts)[name] = s

	var url string
	s.await(ts, func() error {
		text, err := os.ReadFile(addressFile)
		url = strings.TrimSpace(string(text))
		if err == nil && url == "" {
			return errors.New("the address file is empty")
		}
		return err
	})
	ts.Setenv(*variable, url)
	endDelay()

	if !*isUnready {
		s.await(ts, func() error { return askReady(url) })
	}
}

// launchService starts a command in the script's folder and environment, and kills it when the script ends.
func launchService(ts *testscript.TestScript, log string, command []string) *scriptService {
	ts.Check(ts.Exec("env", "-0"))
	environ := strings.FieldsFunc(ts.ReadFile("stdout"), func(r rune) bool { return r == 0 })

	logFile, err := os.Create(ts.MkAbs(log))
	ts.Check(err)
	defer logFile.Close()

	// env sets the command's variables, and finds the program in the script's PATH.
	s := &scriptService{cmd: exec.Command("env", command...), log: log, ended: make(chan struct{})}
	s.cmd.Dir, s.cmd.Env, s.cmd.Stderr = ts.MkAbs("."), environ, logFile
	ts.Check(s.cmd.Start())
	go func() {
		s.err = s.cmd.Wait()
		close(s.ended)
	}()

	ts.Defer(func() {
		_ = s.cmd.Process.Kill() // it has usually ended
		<-s.ended
	})
	return s
}

// await repeats a check until it passes. It fails the script if the service ends first.
func (s *scriptService) await(ts *testscript.TestScript, check func() error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(startPatience)

	for {
		err := check()
		if err == nil {
			return
		}

		select {
		case <-tick.C:
		case <-s.ended:
			ts.Fatalf("the service has ended: %v\n%s", s.err, ts.ReadFile(s.log))
		case <-deadline:
			ts.Fatalf("the service isn't ready after %s: %v\n%s", startPatience, err, ts.ReadFile(s.log))
		}
	}
}

// askReady returns the failing checks of a service as an error.
func askReady(url string) error {
	resp, err := writtest.Client.Get(url + "/readyz")
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	checks, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, checks)
	}
	return err
}

func scriptEnd(ts *testscript.TestScript, neg bool, args []string) {
	signal := os.Interrupt
	if len(args) == 2 && args[0] == "-kill" {
		signal, args = os.Kill, args[1:]
	}
	if len(args) != 1 || servicesOf(ts)[args[0]] == nil {
		ts.Fatalf("usage: end [-kill] NAME, with the name of a running service")
	}

	s := servicesOf(ts)[args[0]]
	delete(servicesOf(ts), args[0])
	ts.Check(s.cmd.Process.Signal(signal))
	<-s.ended

	mustFail := neg || signal == os.Kill
	if hasFailed := s.err != nil; hasFailed != mustFail {
		ts.Fatalf("%s has ended with %s\n%s", args[0], s.cmd.ProcessState, ts.ReadFile(s.log))
	}
}

func scriptHangup(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 || len(servicesOf(ts)) == 0 {
		ts.Fatalf("usage: hangup, after start")
	}
	for _, s := range servicesOf(ts) {
		ts.Check(s.cmd.Process.Signal(syscall.SIGHUP))
	}
}
