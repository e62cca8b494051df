const PLATFORMS = "an image has one platform";
const LLB = "builds described in BuildKit's LLB instead of a Dockerfile are refused";
const INSECURE = "all tests share one daemon, without --allow-insecure-builds";
const INTERNET = "the test installs packages from the internet";
const HISTORY = "there is no history of builds to ask for";

/** Tests of build checks: each also builds for two platforms at once. */
const CHECKS = [
  ...["AllTargetUnmarshal", "ConsistentInstructionCasing", "CopyIgnoredFileContextRoot", "CopyIgnoredFiles"],
  ...["DefinitionDescription", "DuplicateStageName", "ExposeInvalidFormat", "ExposeProtoCasing"],
  ...[
    "FromPlatformFlagConstDisallowed",
    "JSONArgsRecommended",
    "LegacyKeyValueFormat",
    "MaintainerDeprecated",
  ],
  ...[
    "MultipleInstructionsDisallowed",
    "NoEmptyContinuation",
    "RedundantTargetPlatform",
    "ReservedStageName",
  ],
  ...["RuleCheckOption", "SecretsUsedInArgOrEnv", "StageName", "UndeclaredArg", "UnmatchedVars"],
  ...["WarningsBeforeError", "WorkdirRelativePath"],
];

/** BuildKit's tests that Creel does not pass, each with the cause. */
export const KNOWN: Record<string, string> = {
  ...Object.fromEntries(CHECKS.map((name) => [`Test${name}`, PLATFORMS])),
  TestAddGitSHA1: INTERNET,
  TestAddGitSHA256: INTERNET,
  TestCacheMountModeNoCache: "--no-cache keeps the files of cache mounts, also of those with the option mode",
  TestCacheReleased: HISTORY,
  TestCopyParentsMissingDirectory: "the error names the missing file, but not BuildKit's reference",
  TestDockerfileADDFromURL: "downloads have Creel's User-Agent",
  TestErrorsSourceMap: "errors have the Dockerfile and its lines, but not the LLB that it was loaded with",
  TestFrontendDeduplicateSources: HISTORY,
  TestFrontendEvaluate: PLATFORMS,
  TestFrontendInputs: LLB,
  TestFrontendUseForwardedSolveResults: LLB,
  TestGitAdviceBuildArg: "git's advice is not in the output, also with BUILDKIT_GIT_ADVICE",
  TestGitQueryString: "submodules on servers without git's smart protocol cannot be fetched",
  TestMissingCopySourceReleasesCache: HISTORY,
  TestNilContextInSolveGateway:
    "an input without a definition is an empty directory, as a result without files",
  TestSSHFileDescriptorsClosed: INTERNET,
  TestSourcePolicyWithNamedContext: "source policies are refused",
  TestTarExporterMulti: PLATFORMS,
  "TestInsecureDevicesWhitelist/security.insecure=granted": INSECURE,
  "TestRunSecurityDefault/security.insecure=granted": INSECURE,
  "TestRunSecurityInsecure/security.insecure=granted": INSECURE,
};
