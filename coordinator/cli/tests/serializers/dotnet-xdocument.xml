<?xml version="1.0" encoding="utf-8"?>
<Document id="Document" xml:lang="ja">
  <Prescription>
    <!--処方-->
    <PrescriptionManagement id="PrescriptionManagement">
      <Version Value="EPS1.0" />
    </PrescriptionManagement>
    <PrescriptionDocument id="PrescriptionDocument">U0oxCjEsMSwwMDAwMDAxLDEzLOWJsuespuippumok+OCr+ODquODi+ODg+OCrwo1LCws6Kmm6aiT
44CA5Yy75birCjExLCzoqabpqJPjgIDmgqPogIUsCjIwMSwxLDEsMSwyLDk5OTk5OTk5OSzoqabp
qJPnlKjpjKDliaQsMywxLOmMoAo=</PrescriptionDocument>
    <PrescriptionSign />
  </Prescription>
</Document>