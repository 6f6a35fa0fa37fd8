// Package demo shows a whole service on a simulated cluster, and checks every claim against the host's own
// account and the ledger.
package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// timeLimit limits the whole demo, which takes a few seconds. A machine that freezes for five seconds can fail it sooner, because the
// servers then close the connections whose request they haven't read yet.
const timeLimit = 2 * time.Minute

// A scene is played once, and then its claims are checked.
type scene struct {
	title string
	story string
	// play returns an error if the scene can't be played, not if a claim fails.
	play func(ctx context.Context, w *world) error
	// claims checks the host's account and the ledger.
	claims func(ctx context.Context, w *world) ([]claim, error)
}

// A claim is a statement about a scene.
type claim struct {
	Text  string `json:"claim"`
	Holds bool   `json:"holds"`
	Found string `json:"found,omitempty"` // if it doesn't hold

	isMain bool
}

// main marks a claim that people read even if it holds.
func (c claim) main() claim {
	c.isMain = true
	return c
}

// claimEqual claims that two values are equal.
func claimEqual[T comparable](text string, found, want T) claim {
	if found == want {
		return claim{Text: text, Holds: true}
	}
	return claim{Text: text, Found: fmt.Sprintf("%v instead of %v", found, want)}
}

// Options configure the demo.
type Options struct {
	Version string // of the program
	Keep    bool   // everything keeps running at the end, until the context ends
	Listen  string // address of the service
	// ComposeService is the service of Docker Compose that the demo runs in, or "". Commands are shown for it.
	ComposeService string
}

// Play plays all scenes. It fails unless all claims hold.
func Play(ctx context.Context, c *console.Console, o Options) error {
	return playScenes(ctx, c, o, allScenes())
}

func playScenes(ctx context.Context, c *console.Console, o Options, scenes []scene) (err error) {
	playing, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	show := newShow(c)
	w, err := newWorld(playing, c, show, o)
	if err != nil {
		return fmt.Errorf("start the demo: %w", err)
	}
	defer func() { err = errors.Join(err, w.close()) }()

	show.opening(w)
	checked, failed := 0, 0
	for i, s := range scenes {
		show.scene(i+1, s)
		w.beginScene(i + 1)
		err := s.play(playing, w)
		if ctx.Err() != nil {
			return console.ErrInterrupted
		}
		if err != nil {
			return fmt.Errorf("scene %d: %w", i+1, err)
		}
		claims, err := s.claims(playing, w)
		if err != nil {
			return fmt.Errorf("scene %d: check the claims: %w", i+1, err)
		}
		if len(claims) == 0 {
			return fmt.Errorf("scene %d claims nothing, and so shows nothing", i+1)
		}
		for _, claimed := range claims {
			checked++
			if !claimed.Holds {
				failed++
			}
			show.claim(claimed)
		}
	}
	show.summary(w, checked, failed)
	if o.Keep {
		p, err := w.openPlayground(ctx)
		if ctx.Err() != nil {
			return console.ErrInterrupted
		} else if err != nil {
			return err
		}
		show.keeping(w, p)
		w.runOn(ctx)
	}
	if failed > 0 {
		return console.ExitWith(console.ExitFailed)
	}
	return nil
}

// close stops everything and removes the folder.
func (w *world) close() error {
	var errs []error
	for i := len(w.closers) - 1; i >= 0; i-- {
		errs = append(errs, w.closers[i]())
	}
	errs = append(errs, os.RemoveAll(w.dir))
	return errors.Join(errs...)
}
