package class

var powerClasses = []*Description{&guestStop, &guestShutdown, &guestReboot, &guestReset, &guestStart, &guestResume}

// guestStop is like pulling the plug.
var guestStop = Description{
	Name:     "guest-stop",
	MayPass:  true,
	Requests: power("stop", map[string]string{"overrule-shutdown": "{overrule_shutdown}"}),
	Params:   []Param{{Name: "overrule_shutdown", Loss: "a shutdown that is under way: it is broken off (overrule_shutdown)"}},
	Needs:    []Condition{Unlocked, OutsideHA, Running},
	Stops:    "as by pulling the plug",
	Rights:   powerRights,
	Order:    "Stop", Outcome: "stopped", Button: "Stop", Verb: "stop",
	Headline: "STOP (as by pulling the plug) {target}",
	Losses:   []string{"its work in progress, and what it has not written to its disks yet"},
}

var guestShutdown = Description{
	Name:     "guest-shutdown",
	MayPass:  true,
	Requests: power("shutdown", map[string]string{"timeout": "{timeout}", "forceStop": "{force_stop}"}),
	Params: []Param{
		{Name: "timeout"},
		{Name: "force_stop", Loss: "what it has not written to its disks by then: it is stopped as by pulling the plug (force_stop)"},
	},
	Needs:  []Condition{Unlocked, OutsideHA, Running},
	Stops:  "is asked to shut down",
	Rights: powerRights,
	Order:  "Shut down", Outcome: "shut down", Button: "Shutdown", Verb: "shut down",
	Headline: "SHUT DOWN {target}",
	Losses:   []string{"its work in progress{grace}"},
}

var guestReboot = Description{
	Name:     "guest-reboot",
	MayPass:  true,
	Requests: power("reboot", map[string]string{"timeout": "{timeout}"}),
	Params:   []Param{{Name: "timeout"}},
	Needs:    []Condition{Unlocked, OutsideHA, Running},
	Stops:    "is asked to shut down, and started again",
	Rights:   powerRights,
	Order:    "Reboot", Outcome: "rebooted", Button: "Reboot", Verb: "reboot",
	Headline: "REBOOT {target}",
	Losses:   []string{"its work in progress{grace}"},
}

// guestReset presses the reset button of a virtual machine. Its process goes on, so only the task shows that it was done.
var guestReset = Description{
	Name:     "guest-reset",
	MayPass:  true,
	Requests: map[Kind]Request{VM: {Method: "POST", Path: "/nodes/{node}/qemu/{vmid}/status/reset", Task: "qmreset"}},
	Needs:    []Condition{Unlocked, Running},
	Stops:    "as by pressing the reset button",
	KeepsRun: true,
	Rights:   powerRights,
	Order:    "Reset", Outcome: "reset", Button: "Reset", Verb: "reset",
	Headline: "RESET (as by pressing the button) {target}",
	Losses:   []string{"its work in progress, and what it has not written to its disks yet"},
}

var guestStart = Description{
	Name:     "guest-start",
	Benign:   true,
	Requests: power("start", nil),
	// The host wakes up a hibernated machine.
	Needs:  []Condition{UnlockedOrAsleep, OutsideHA, NoTemplateToStart, NotRunning},
	Rights: powerRights,
	Order:  "Start", Outcome: "started",
}

// guestResume continues a paused machine, or wakes a hibernated one. It must not run during a backup: the
// host pauses a stopped machine for that, and would start it.
var guestResume = Description{
	Name:     "guest-resume",
	Benign:   true,
	Requests: map[Kind]Request{VM: {Method: "POST", Path: "/nodes/{node}/qemu/{vmid}/status/resume", Task: "qmresume"}},
	Needs:    []Condition{UnlockedOrAsleep, OutsideHA, Asleep},
	// It removes a hibernated machine's lock and saved memory.
	ChangesConfig: true,
	Rights:        powerRights,
	Order:         "Resume", Outcome: "resumed",
}

var powerRights = []Right{{Privilege: "VM.PowerMgmt", On: OnGuest}}

// power returns the requests of calls that stop and start both types of guests.
func power(call string, may map[string]string) map[Kind]Request {
	return map[Kind]Request{
		VM:        {Method: "POST", Path: "/nodes/{node}/qemu/{vmid}/status/" + call, May: may, Task: "qm" + call},
		Container: {Method: "POST", Path: "/nodes/{node}/lxc/{vmid}/status/" + call, May: may, Task: "vz" + call},
	}
}
