# Usage: survey.py DATA_DIRECTORY…
#
# Prints, as JSON, what this host knows about its node. The playbook decides by this, and not by what an earlier run has left on
# some laptop. It changes nothing and prints no secret.
import json, os, re, subprocess, sys


def read(path):
    try:
        with open(path) as file:
            return file.read()
    except OSError:
        return ''


def certificates(name):
    return ''.join(re.findall(r'-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----\n?', read('/etc/millrace/' + name)))


def settings(path):
    # The package's own file has comments, and belongs to no cluster.
    try:
        return json.loads(read(path))
    except ValueError:
        return {}


def drive_of(path):
    """The mount point at the directory or just above it."""
    path = os.path.realpath(path)
    return next((each for each in (path, os.path.dirname(path)) if each != '/' and each in mount_points), '')


mount_points = [line.split()[4].replace('\\040', ' ') for line in read('/proc/self/mountinfo').splitlines()]
unit = subprocess.run(['systemctl', 'show', 'millrace', '--property', 'ActiveState,MainPID'], capture_output=True, text=True)
unit = dict(line.split('=', 1) for line in unit.stdout.splitlines())
is_running = unit.get('ActiveState') == 'active'
release = os.path.dirname(os.path.dirname(os.path.realpath('/proc/%s/exe' % unit['MainPID']))) if is_running else ''

print(json.dumps({
    'is_running': is_running,
    'has_started': os.path.exists('/etc/millrace/started'),
    'has_data': any(os.path.exists(path + '/superblock.a') for path in sys.argv[1:]),
    'drives': [drive_of(path) for path in sys.argv[1:]],
    'installed': settings('/etc/millrace/millrace.config.json'),
    'running': settings('/run/millrace/millrace.config.json') if is_running else {},
    'running_marks': os.listdir(release) if os.path.isdir(release) else [],
    'certificates': {name: certificates(name + '.pem') for name in ('ca', 'node', 'peer')},
}))
