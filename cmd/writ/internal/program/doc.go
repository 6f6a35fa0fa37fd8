// Package program is the program writ. It combines the commands of the packages in cli with its own, such as serve, and runs one.
package program
