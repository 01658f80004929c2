import ArgumentParser

extension Martletctl {
    /// All commands, grouped by task and in the order of `--help`.
    static let commandGroups = [
        CommandGroup(
            name: "Diagnosis",
            subcommands: [
                DoctorCommand.self,
                ConsoleCommand.self,
                TopCommand.self,
                DuCommand.self,
                EndpointCommand.self,
                AlarmCommand.self,
            ]),
        CommandGroup(
            name: "Host",
            subcommands: [
                SetupCommand.self,
                InviteCommand.self,
                JoinCommand.self,
                RestoreCommand.self,
                LeaveCommand.self, AcceptK3sSettingsCommand.self, RecordServerCommand.self,
            ]),
        CommandGroup(
            name: "Backup and migration",
            subcommands: [
                BackupCommand.self,
                SnapshotCommand.self,
                ChangesCommand.self,
                DeletedCommand.self,
                UndeleteCommand.self,
                RevertCommand.self,
                FileHashCommand.self,
                MigrateCommand.self,
                MakeMirrorCommand.self,
            ]),
        CommandGroup(
            name: "Cluster",
            subcommands: [
                MemberCommand.self,
                TokenCommand.self,
                MoveLeaderCommand.self,
                CompactionCommand.self,
                DefragCommand.self,
                DowngradeCommand.self,
            ]),
        CommandGroup(
            name: "Access",
            subcommands: [
                CertificateCommand.self,
                AuthCommand.self,
                UserCommand.self,
                RoleCommand.self,
            ]),
        CommandGroup(
            name: "Kubernetes object",
            subcommands: [
                ResourceCommand.self,
                DescribeCommand.self,
                ApplyCommand.self,
                DiffCommand.self,
                ResourceDeleteCommand.self,
            ]),
        CommandGroup(
            name: "Key and lease",
            subcommands: [
                GetCommand.self,
                PutCommand.self,
                DeleteCommand.self,
                TxnCommand.self,
                WatchCommand.self,
                LeaseCommand.self,
                LockCommand.self,
                ElectCommand.self,
            ]),
        CommandGroup(
            name: "Other",
            subcommands: [
                CheckCommand.self,
                BenchCommand.self,
                OptionsCommand.self,
                CompletionCommand.self,
                VersionCommand.self,
            ]),
    ]
}
