await ConformanceCommand.runToEnd()
