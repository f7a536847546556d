# A bridge with a TCP interface, and a Raspberry Pi with a radio and no address, as modules.
let
  key = digit: builtins.concatStringsSep "" (builtins.genList (_: digit) 128);
  station = {
    enable = true;
    identityFile = "/run/mesh-identity";
    passphraseFile = "/run/mesh-passphrase";
  };
in
{
  bridge.hatrack = {
    ops.nats.url = "nats://10.0.0.1:4222";
    mesh = station // {
      machines = [ "shed" ];
      peerKeys.shed = key "a";
      interfaces.modem = {
        type = "TCPClientInterface";
        target_host = "127.0.0.1";
        target_port = 8001;
        kiss_framing = true;
      };
    };
  };

  shed.hatrack = {
    host.address = null;
    mesh = station // {
      bridge = "bridge";
      peerKeys.bridge = key "b";
      interfaces.lora = {
        type = "RNodeInterface";
        port = "/dev/ttyACM0";
        frequency = 868100000;
        bandwidth = 125000;
        txpower = 7;
        spreadingfactor = 9;
        codingrate = 5;
      };
    };
  };
}
