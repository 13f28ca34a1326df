import type { OptionSpec } from '#ts/cli/options';
import { registry } from '#ts/cli/registry';

/** Generates the bash completion script from the command registry. zsh can load it with `bashcompinit`. */
export async function completionScript(): Promise<string> {
  const commands = await Promise.all(
    // A `case` takes the first match, so "bench compare" must come before "bench".
    registry
      .toSorted((a, b) => b.commandName.length - a.commandName.length)
      .map(async ({ commandName, load }) => ({ commandName, options: Object.entries((await load()).options) })),
  );
  const optionCases = commands.map(({ commandName, options }) => {
    const names = [...options.map(([name]) => `--${name}`), '--help'];
    return `      '${commandName} '*) words='${names.join(' ')}' ;;`;
  });
  const valueCases = commands.flatMap(({ commandName, options }) =>
    options.flatMap(([name, spec]) => {
      const choices = choicesOf(spec);
      return choices.length === 0 ? [] : `      '${commandName} '*'--${name} ') words='${choices.join(' ')}' ;;`;
    }),
  );
  return `# bash completion for millrace, generated from its commands.
_millrace() {
  local current=\${COMP_WORDS[COMP_CWORD]} before= words= index
  for ((index = 1; index < COMP_CWORD; index++)); do before+="\${COMP_WORDS[index]} "; done
  if [[ $current == -* ]]; then
    case $before in
${optionCases.join('\n')}
      '') words='--help --version' ;;
      *) words='--help' ;;
    esac
  else
    case $before in
${[...commandCases(), ...valueCases].join('\n')}
    esac
  fi
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
# Anything else is completed as a file name.
complete -o default -F _millrace millrace
`;
}

/** For each incomplete command name, including the empty one, the words that can follow. */
function commandCases(): readonly string[] {
  const following = new Map<string, Set<string>>();
  for (const { commandName } of registry) {
    let before = '';
    for (const word of commandName.split(' ')) {
      following.set(before, (following.get(before) ?? new Set<string>()).add(word));
      before += `${word} `;
    }
  }
  return [...following].map(([before, words]) => `      '${before}') words='${[...words].join(' ')}' ;;`);
}

/** Broker settings are text options whose placeholder lists the choices, such as `auto/uring/fallback`. */
function choicesOf(spec: OptionSpec): readonly string[] {
  if (spec.kind === 'choice') return spec.choices;
  return spec.kind === 'text' && /^[a-z]+(\/[a-z]+)+$/.test(spec.value) ? spec.value.split('/') : [];
}
