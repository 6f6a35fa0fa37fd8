package cluster

import "time"

// proxyTo forwards a call from its front node to the pveproxy of n.
func (s *Service) proxyTo(c *Call, n *Node) {
	health := n.Proxy
	switch {
	case n.Down:
		health = Refusing
	case n.Quorate != c.front.Quorate:
		health = NoRoute // a network partition cost one of them the quorum
	}
	s.connect(c, health, &n.Stalled, c.arriveByProxy)
}

// daemon passes a call to the pvedaemon of n.
func (s *Service) daemon(c *Call, n *Node, then func()) {
	s.connect(c, n.Daemon, &n.Waiting, then)
}

func (s *Service) connect(c *Call, health Health, queue *[]func(), then func()) {
	switch health {
	case Refusing:
		c.Answer(bare(595, "Connection refused"))
	case NoRoute:
		s.cluster.Clock.After(time.Second, func() { c.Answer(bare(595, "No route to host")) })
	case Silent:
		s.cluster.Clock.After(proxyTimeout, func() { c.Answer(bare(595, "Connection timed out")) })
	case Hanging:
		*queue = append(*queue, then)
		s.cluster.Clock.After(proxyTimeout, func() { c.Answer(bare(596, "Connection timed out")) })
	case Serving:
		then()
	}
}

// proxyTimeout is how long a node waits for another node or daemon.
const proxyTimeout = 30 * time.Second

// workersPerDaemon is how many requests a daemon processes at a time.
const workersPerDaemon = 3

// A daemonOf identifies pvedaemon or pveproxy of a node.
type daemonOf struct {
	node      *Node
	protected bool // pvedaemon
}

// workers are the processes of a daemon.
type workers struct {
	busy    int
	waiting []func(free time.Time) // each is called with the time at which a worker became free for it
}

// work calls then after a worker of the executing daemon has spent the configured time on the call. If that takes
// longer than proxyTimeout, the caller gets a 596 and the call continues.
func (s *Service) work(c *Call, then func()) {
	takes := s.cluster.Load.Request
	if c.m.Takes != nil {
		takes += c.m.Takes(c)
	}

	at := daemonOf{c.Node, c.m.Protected && !s.cluster.Load.OneQueue}
	w := s.workers[at]
	if w == nil {
		w = &workers{}
		s.workers[at] = w
	}

	if takes == 0 && w.busy < workersPerDaemon {
		then()
		return
	}
	if c.m.Protected || c.Node != c.front {
		s.cluster.Clock.After(proxyTimeout, func() { c.Answer(bare(596, "Connection timed out")) })
	}

	arrived := s.cluster.Clock.Now()
	w.waiting = append(w.waiting, func(free time.Time) {
		// In real time, timers fire late, and answers take time to compute. Neither may slow the calls that wait.
		ends := arrived.Add(max(0, free.Sub(arrived)) + takes)
		s.cluster.Clock.After(min(takes, ends.Sub(s.cluster.Clock.Now())), func() {
			then()
			w.busy--
			w.next(ends)
		})
	})
	w.next(arrived)
}

func (w *workers) next(free time.Time) {
	if w.busy == workersPerDaemon || len(w.waiting) == 0 {
		return
	}
	first := w.waiting[0]
	w.waiting = w.waiting[1:]
	w.busy++
	first(free)
}
