<?xml version="1.0" encoding="utf-8"?>
<Document id="Document" p1:noNamespaceSchemaLocation="EP.xsd" xmlns:p1="http://www.w3.org/2001/XMLSchema-instance">
  <Prescription>
    <PrescriptionManagement id="PrescriptionManagement">
      <Version Value="EPS1.0" />
    </PrescriptionManagement>
    <PrescriptionDocument id="PrescriptionDocument">U0oxCjEsMSwwMDAwMDAxLDEzLOWJsuespuippumok+OCr+ODquODi+ODg+OCrwo1LCws6Kmm6aiT44CA5Yy75birCjExLCzoqabpqJPjgIDmgqPogIUsCjIwMSwxLDEsMSwyLDk5OTk5OTk5OSzoqabpqJPnlKjpjKDliaQsMywxLOmMoAo=</PrescriptionDocument>
    <PrescriptionSign />
  </Prescription>
</Document>